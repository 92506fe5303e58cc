package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// usageCommand shows or resets the quotas of a consumer.
func (s *session) usageCommand(consumer *resource.Kind) *cobra.Command {
	var reset bool
	v := subresource("usage", "Show or reset the quotas and LLM tokens of a %s")
	v.run = func(ctx context.Context, s *session, client *adminclient.Client, in *input) (err error) {
		var data json.RawMessage
		if reset {
			data, err = client.ResetUsage(ctx, in.key())
		} else {
			data, err = client.Get(ctx, in.key(), v.name)
		}
		if err != nil {
			return err
		}
		return s.printUsage(data)
	}
	cmd := s.verbCommand(consumer, v)
	cmd.Flags().BoolVar(&reset, "reset", false, "clear the counts on all nodes")
	return cmd
}

// printUsage prints the quotas and the tokens by model, which follow them in one list, as two tables.
func (s *session) printUsage(data json.RawMessage) error {
	var rows []json.RawMessage
	_ = json.Unmarshal(data, &rows) // printData reports the error
	models := slices.IndexFunc(rows, func(row json.RawMessage) bool {
		return bytes.HasPrefix(row, []byte(`{"model":`))
	})
	if s.flags.output != formatTable || models <= 0 {
		return s.printData(data)
	}
	if err := s.printValue(rows[:models]); err != nil {
		return err
	}
	fmt.Fprintln(s.stdout)
	return s.printValue(rows[models:])
}
