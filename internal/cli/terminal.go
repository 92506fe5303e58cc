package cli

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// chooseOutput makes tables the default of lists and status reports on a terminal. Output to a pipe does not change.
func (s *session) chooseOutput(cmd *cobra.Command) {
	s.terminal = isTerminal(s.stdout)
	if s.terminal && !cmd.Flags().Changed("output") &&
		slices.Contains([]string{"list", "status", "members", "health", "usage"}, cmd.Name()) {
		s.flags.output = formatTable
	}
}

// readable rewrites resources for a table on a terminal: durations lose their zero parts, and steps their options.
func readable(kind *resource.Kind, data json.RawMessage) (json.RawMessage, error) {
	rows, err := tableRows(withUnits(kind, data))
	if err != nil {
		return nil, err
	}
	for _, row := range rows {
		if route := (resource.Route{Split: row["split"]}); kind.Name == "route" && route.Split != nil {
			var shares []string
			for _, share := range route.Shares() {
				shares = append(shares, fmt.Sprintf("%s %.4g%%", share.Service, share.Percent))
			}
			row["service"] = quote(strings.Join(shares, ", "))
			delete(row, "split")
		}
		var steps []json.RawMessage
		if json.Unmarshal(row["use"], &steps) == nil {
			if row["use"], err = json.Marshal(stepNames(steps)); err != nil {
				return nil, err
			}
		}
	}
	return resource.PlainJSON(rows)
}

// withUnits replaces the nanoseconds in a resource, or a list of them, with strings such as 5s.
func withUnits(kind *resource.Kind, data json.RawMessage) json.RawMessage {
	var list []json.RawMessage
	if json.Unmarshal(data, &list) == nil {
		for i := range list {
			list[i] = withUnits(kind, list[i])
		}
		data, _ = resource.PlainJSON(list) // the items are valid JSON
		return data
	}
	members, err := membersOf(data)
	if err != nil {
		return data
	}
	for i, m := range members {
		var d time.Duration
		f, ok := kind.FieldByName(m.name)
		isDuration := ok && f.Type == "duration"
		if isDuration && json.Unmarshal(m.value, &d) == nil && d != 0 {
			members[i].value = quote(readableDuration(d))
		}
	}
	return objectOf(members)
}

// wording chooses between two forms of a message. A pipe gets the released one, which scripts may match.
func (s *session) wording(terminal, pipe string) string {
	if s.terminal {
		return terminal
	}
	return pipe
}

// readableDuration formats a duration as it would be typed: 2m instead of 2m0s.
func readableDuration(d time.Duration) string {
	text := d.String()
	if d%time.Minute == 0 {
		text = strings.TrimSuffix(text, "0s")
	}
	if d%time.Hour == 0 {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}

// stepNames returns the policies of steps.
func stepNames(steps []json.RawMessage) (names []string) {
	for _, step := range steps {
		members, _ := membersOf(step) // the server sends objects
		for _, m := range members {
			if !slices.Contains([]string{"when", "guard", "public", "origin", "servesRefused"}, m.name) {
				names = append(names, m.name)
			}
		}
	}
	return names
}
