// Package command implements `caddy dgate`, which exposes dgate-cli as a Caddy subcommand.
//
// It adds four commands, whose files begin with their names: check, dev, init and test. findings.go prints errors and
// warnings, and projectenv.go reads .env files. upgrade.go lists the behavior changes that check reports for a backup,
// and storedroutes.go and storedcode.go collect what it needs to know about each route.
//
// All other commands, and the prompts for confirmation, are in internal/cli and its subpackages. The tests of modules
// run in caddymodule/moduletest.
package command

import (
	"io"
	"os"

	caddycmd "github.com/caddyserver/caddy/v2/cmd"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/dgate-io/caddy-dgate/internal/cli"
	"github.com/dgate-io/caddy-dgate/internal/lib/text/codeframe"
	"github.com/dgate-io/caddy-dgate/internal/lib/text/envfile"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

func init() {
	caddycmd.RegisterCommand(caddycmd.Command{
		Name:  "dgate",
		Usage: "[--admin <address>] <command> [<args...>]",
		Short: "Manages the resources of a running DGate gateway",
		Long:  "The commands are those of dgate-cli; run caddy dgate without arguments to see them.",
		CobraFunc: func(cmd *cobra.Command) {
			program := cli.Program{Name: "caddy dgate", Commands: commands}
			cmd.DisableFlagParsing = true // dgate-cli parses its own flags
			cmd.ValidArgsFunction = func(
				cmd *cobra.Command, args []string, word string,
			) ([]cobra.Completion, cobra.ShellCompDirective) {
				return program.Complete(cmd.Context(), args, word)
			}
			cmd.Run = func(cmd *cobra.Command, args []string) {
				if code := program.Run(cmd.Context(), args, os.Stdin, os.Stdout, os.Stderr); code != 0 {
					os.Exit(code) //nolint:forbidigo // this is the main of the command, and has exit codes of its own
				}
			}
		},
	})
}

// commands returns the subcommands that `caddy dgate` offers in addition to those of dgate-cli.
func commands() []*cobra.Command {
	return []*cobra.Command{initCommand(), devCommand(), testCommand(), checkCommand()}
}

// loadEnvFiles loads env files into the process environment. It returns the effective value of each variable that the
// files define.
func loadEnvFiles(files []string, warn func(lint.Findings)) (map[string]string, error) {
	values := map[string]string{}
	warnings, err := envfile.Load(files, func(name, value string) error {
		err := envfile.Setenv(name, value)
		values[name] = os.Getenv(name) //nolint:forbidigo // the environment takes precedence over files
		return err
	})
	warn(lint.FromMessages(lint.EnvFileSyntax, warnings))
	return values, err
}

// styleOf returns the style for out. Color is used on terminals, unless NO_COLOR is set.
func styleOf(out io.Writer) codeframe.Style {
	file, ok := out.(*os.File)
	if !ok || !term.IsTerminal(int(file.Fd())) {
		return codeframe.Style{}
	}

	width, _, _ := term.GetSize(int(file.Fd())) // width is 0 if unknown
	//nolint:forbidigo // standard terminal variables
	return codeframe.Style{Width: width, Color: os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"}
}
