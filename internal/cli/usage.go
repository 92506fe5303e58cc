package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// usageCommand returns the command that shows or resets the quotas of a consumer.
func (s *commands) usageCommand(consumer *resource.Kind) *cobra.Command {
	var reset, partial bool
	v := subresourceVerb("usage", "Show or reset the quotas and LLM tokens of a %s")
	v.run = func(ctx context.Context, s *commands, client *adminclient.Client, in *input) (err error) {
		var data json.RawMessage
		var missingNodes []string
		if reset {
			data, err = client.ResetUsage(ctx, in.key())
		} else {
			data, missingNodes, err = client.Usage(ctx, in.key(), partial)
		}
		if err != nil {
			return err
		}

		s.WarnOfMissingNodes(missingNodes)
		return s.printUsage(data)
	}

	cmd := s.verbCommand(consumer, v)
	cmd.Flags().BoolVar(&reset, "reset", false, "clear the counts on all nodes")
	cmd.Flags().BoolVar(&partial, "partial", false, "show the counts even if they lack those of a node that is down")
	return cmd
}

// printUsage prints a list that has a consumer's quotas, followed by its LLM tokens by model. In table format, these
// become two tables.
func (s *commands) printUsage(data json.RawMessage) error {
	var rows []json.RawMessage
	_ = json.Unmarshal(data, &rows) // PrintData reports invalid JSON
	if s.Flags.Output != session.FormatTable || len(rows) == 0 {
		return s.PrintData(data)
	}

	// A model's row is recognized by its first member.
	firstModelRow := slices.IndexFunc(rows, func(row json.RawMessage) bool {
		return bytes.HasPrefix(row, []byte(`{"model":`))
	})
	for i, row := range rows {
		rows[i] = formatAmounts(row)
	}
	if firstModelRow <= 0 { // only quotas (-1) or only models (0), so one table is enough
		return s.PrintValue(rows)
	}

	if err := s.PrintValue(rows[:firstModelRow]); err != nil {
		return err
	}
	fmt.Fprintln(s.Stdout)
	return s.PrintValue(rows[firstModelRow:])
}

// formatAmounts formats the amounts of a quota, which are in millionths if they are costs. It edits the JSON as text to
// keep the order of the members, which is that of the columns.
func formatAmounts(row []byte) []byte {
	var q ratelimit.Quota
	_ = json.Unmarshal(row, &q) // any other row stays as it is
	amounts := map[string]int64{`"limit":`: int64(q.Limit), `"used":`: q.Used}
	if q.Remaining != nil {
		amounts[`"remaining":`] = *q.Remaining
	}

	for memberPrefix, amount := range amounts {
		raw := fmt.Append(nil, memberPrefix, amount)
		// Count is the unit, such as requests or cost.
		formatted := memberPrefix + ratelimit.FormatAmount(q.Count, amount)
		row = bytes.Replace(row, raw, []byte(formatted), 1)
	}
	return bytes.Replace(row, []byte(`"unlimited":true`), []byte(`"limit":"unlimited"`), 1)
}
