package command

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli"
)

// The commands, with their subcommands, by what they do with -n and -e. The longest match counts.
var (
	confinedCommands = []string{
		"apply", "audit", "candidate", "check", "collection", "consumer", "deploy", "diff", "document", "domain",
		"explain", "export", "history", "import", "instance", "key", "module", "project", "rollback", "route",
		"schedule", "secret", "service", "stats", "tail", "usage",
		"token create", // refuses both by itself, unless the token has the field namespaces
	}
	unconfinedCommands = []string{
		"backup", "changelog", "cluster", "console", "history show", "init", "namespace", "policy", "restore",
		"revert", "schema", "status", "token", "types", "version",
	}
	commandsWithValues = []string{"dev", "test"} // their -e selects only values
)

// flagsWantedFor returns which of -n and -e a command such as "route list" should take.
func flagsWantedFor(t *testing.T, path string) []string {
	t.Helper()
	group, _, _ := strings.Cut(path, " ")
	for _, name := range []string{path, group} {
		switch {
		case slices.Contains(confinedCommands, name):
			return []string{"-n", "-e"}
		case slices.Contains(unconfinedCommands, name):
			return nil
		case slices.Contains(commandsWithValues, name):
			return []string{"-e"}
		}
	}
	t.Fatalf("%s is in no list of this test; if -n limits it, also mark it with session.Confined", path)
	return nil
}

// commandPaths returns the commands below parent that do more than show help.
func commandPaths(parent *cobra.Command) (paths []string) {
	for _, cmd := range parent.Commands() {
		path := strings.TrimPrefix(cmd.CommandPath(), "caddy dgate ")
		isGroup := cmd.HasSubCommands() && path != "history" && path != "stats"
		if !isGroup && cmd.Name() != "help" {
			paths = append(paths, path)
		}
		paths = append(paths, commandPaths(cmd)...)
	}
	return paths
}

// parseOnly goes through everything that precedes a command, but does not run it.
func parseOnly(t *testing.T, path string, flags ...string) (*cobra.Command, error) {
	t.Helper()
	root := Tree()
	cmd, _, err := root.Find(strings.Fields(path))
	if err != nil {
		t.Fatal(err)
	}

	cmd.Args = cobra.ArbitraryArgs
	cmd.RunE = func(*cobra.Command, []string) error { return nil }
	root.SetArgs(append(strings.Fields(path), flags...))
	return cmd, root.Execute()
}

func TestCommandsTakeBothNamespaceFlagsOrNeither(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("shop.env", nil, 0o600); err != nil {
		t.Fatal(err)
	}

	for _, path := range commandPaths(Tree()) {
		wanted := flagsWantedFor(t, path)
		var help strings.Builder
		cli.Program{Commands: commands}.Run(t.Context(), strings.Fields(path+" --help"), nil, &help, &help)

		for _, flag := range []string{"-n", "-e"} {
			takes := slices.Contains(wanted, flag)
			if got := strings.Contains(help.String(), " "+flag+", --"); got != takes {
				t.Errorf("the help of %s lists %s: %t, want %t", path, flag, got, takes)
			}

			cmd, err := parseOnly(t, path, flag, "shop")
			namespace, _ := cmd.Flags().GetString("namespace")
			switch {
			case takes && err != nil:
				t.Errorf("%s %s: got %v, want no error", path, flag, err)
			case len(wanted) == 2 && namespace != "shop":
				t.Errorf("%s %s: got the namespace %q, want shop", path, flag, namespace)
			case !takes && (err == nil || !strings.Contains(err.Error(), flag+" does not limit")):
				t.Errorf("%s %s: got %v, want the flag refused", path, flag, err)
			}
		}
	}
}
