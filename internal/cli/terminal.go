package cli

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// chooseOutput makes tables the default of lists and status reports on a terminal. Output to a pipe does not change.
func (s *session) chooseOutput(cmd *cobra.Command) {
	s.terminal = isTerminal(s.stdout)
	if s.terminal && !cmd.Flags().Changed("output") && slices.Contains([]string{"list", "status", "members", "health", "usage"}, cmd.Name()) {
		s.flags.output = formatTable
	}
}

// readable rewrites resources for a table on a terminal: durations lose their zero parts, and steps their options.
func readable(kind *resource.Kind, data json.RawMessage) (json.RawMessage, error) {
	rows, err := tableRows(data)
	if err != nil {
		return nil, err
	}
	for _, row := range rows {
		for _, f := range kind.Fields {
			var d time.Duration
			var steps []json.RawMessage
			switch {
			case f.Type == "duration" && json.Unmarshal(row[f.Name], &d) == nil && d != 0:
				row[f.Name], err = json.Marshal(readableDuration(d))
			case f.Name == "use" && json.Unmarshal(row[f.Name], &steps) == nil:
				row[f.Name], err = json.Marshal(stepNames(steps))
			}
			if err != nil {
				return nil, err
			}
		}
	}
	return resource.PlainJSON(rows)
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
			if m.name != "when" && m.name != "guard" {
				names = append(names, m.name)
			}
		}
	}
	return names
}
