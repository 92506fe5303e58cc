// Package command implements `caddy dgate`, which exposes dgate-cli as a Caddy subcommand.
//
// It adds four commands: check, dev, init and test.
//
// This package is not a public API: only DGate itself should import it, and any release may change it.
//
// # Source files
//
//   - command.go: registering the commands
//   - check.go: checking resource files, and the exit codes; checkbackup.go: checking a backup
//   - checknamespace.go: the namespace that check assumes for -n and --namespace-settings
//   - dev.go: starting the development server, choosing its addresses, and watching the files
//   - devapply.go: what dev stores and deletes when the files change; devlog.go: which log entries it prints, and how
//   - devurl.go: the URL that dev suggests
//   - init.go: creating a project from the files in template
//   - test.go: the flags and exit codes of test; testwatch.go: rerunning tests when files change
//   - findings.go: printing errors and warnings, with excerpts unless a file may hold secrets
//   - projectenv.go: finding and reading .env files, --envfile and --environment
//   - tree.go: the commands, for generating their reference
//
// All other commands, and the prompts for confirmation, are in internal/cli and its subpackages. The tests of modules
// run in caddymodule/internal/moduletest.
package command

import (
	"io"
	"os"

	caddycmd "github.com/caddyserver/caddy/v2/cmd"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/dgate-io/caddy-dgate/internal/cli"
	"github.com/dgate-io/caddy-dgate/internal/lib/text/codeframe"
)

func init() {
	caddycmd.RegisterCommand(caddycmd.Command{
		Name:      "dgate",
		Usage:     "[--admin <address>] <command> [<args...>]",
		Short:     "Manages the resources of a running DGate gateway",
		Long:      "The commands are those of dgate-cli; run caddy dgate without arguments to see them.",
		CobraFunc: delegateToCLI,
	})
}

// delegateToCLI makes cmd pass its arguments, and requests for shell completion, to dgate-cli.
func delegateToCLI(cmd *cobra.Command) {
	program := cli.Program{Name: "caddy dgate", Commands: commands}
	cmd.DisableFlagParsing = true // dgate-cli parses its own flags
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		return program.Complete(cmd.Context(), args, word)
	}
	cmd.Run = func(cmd *cobra.Command, args []string) {
		if code := program.Run(cmd.Context(), args, os.Stdin, os.Stdout, os.Stderr); code != 0 {
			os.Exit(code) //nolint:forbidigo // this is the main of the command, and has exit codes of its own
		}
	}
}

// commands returns the subcommands that `caddy dgate` offers in addition to those of dgate-cli.
func commands() []*cobra.Command {
	return []*cobra.Command{initCommand(), devCommand(), testCommand(), checkCommand()}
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
