package command

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dgate-io/caddy-dgate/internal/cli"
)

// The flags --since, --until and --step of statistics are strings for the server, which the story durations.txt covers.
func TestEveryDurationFlagTakesDays(t *testing.T) {
	var seen []string
	var walk func(...*cobra.Command)
	walk = func(cmds ...*cobra.Command) {
		for _, cmd := range cmds {
			cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
				if f.Value.Type() != "duration" {
					return
				}
				seen = append(seen, f.Name)
				if err := f.Value.Set("1d12h"); err != nil || f.Value.String() != "36h0m0s" {
					t.Errorf("%s --%s 1d12h is %s: %v", cmd.CommandPath(), f.Name, f.Value, err)
				}
			})
			walk(cmd.Commands()...)
		}
	}

	walk(append(commands(), cli.Program{}.Command())...)
	if all := strings.Join(seen, " "); !strings.Contains(all, "timeout") || !strings.Contains(all, "rehearse") {
		t.Errorf("found only the flags %s", all)
	}
}
