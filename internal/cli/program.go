package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/change/divide"
	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/lib/text/envfile"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/version"
)

// Exit codes.
const (
	exitOK           = 0
	exitFailure      = 1
	exitDifferences  = 2 // diff or a rehearsal found some
	exitAborted      = 2 // the canary that apply has waited for
	exitStopped      = 2 // deploy has found a reason not to go on
	exitInconclusive = 4 // a rehearsal has found no differences, but there may be some
	exitIncomplete   = 2 // import has left something out
	exitNoTopic      = 3
)

// Program is a command line under some name. The zero value is dgate-cli.
type Program struct {
	// Name is what help calls the program, such as "caddy dgate".
	Name string
	// Version is what the command version prints; the server sees the first part. Default: that of the build.
	Version version.Info
	// Getenv reads the environment. Default: [os.Getenv].
	Getenv func(string) string
	// Setenv sets a variable of an --envfile, unless it is set. Default: [envfile.Setenv].
	Setenv func(name, value string) error
	// Commands makes the commands that this program has beside those of dgate-cli: what needs the script
	// engine, or Caddy. Their group is [GroupAuthors], their errors can have an exit code, see [Exit].
	// Default: none.
	Commands func() []*cobra.Command
	// Limits bound the batches of apply. Default: those of a server.
	Limits divide.Limits
}

// Run runs dgate-cli with args, which do not begin with the program's name, and gives the exit code.
func Run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	return Program{}.Run(ctx, args, stdin, stdout, stderr)
}

// Command is the tree of commands, to read what there is.
func (p Program) Command() *cobra.Command { return (&session{program: p.complete()}).rootCommand() }

// complete fills in what is not set.
func (p Program) complete() Program {
	p.Name = cmp.Or(p.Name, "dgate-cli")
	if p.Version == (version.Info{}) {
		p.Version = version.Get()
	}
	if p.Getenv == nil {
		p.Getenv = os.Getenv
	}
	if p.Setenv == nil {
		p.Setenv = envfile.Setenv
	}
	return p
}

// Run runs the program with args, which do not begin with the program's name, and gives the exit code.
func (p Program) Run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	s := &session{program: p.complete(), stdin: stdin, stdout: stdout, stderr: stderr}
	root := s.rootCommand()
	if p.Commands == nil {
		root.AddCommand(caddyOnlyCommands()...)
	}
	if args == nil {
		args = []string{} // cobra would take those of the process
	}
	root.SetArgs(args)
	root.SetIn(stdin)
	root.SetOut(stdout)
	root.SetErr(stderr)
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return exitOK
	}
	if cmd == root {
		err = cmp.Or(verbFirst(root, args), err)
	}
	if message := err.Error(); message != "" {
		fmt.Fprintln(stderr, text.Printable(message))
	}
	if code, ok := errors.AsType[exitError](err); ok {
		return code.code
	}
	return exitFailure
}

// session is one run.
type session struct {
	program  Program
	stdin    io.Reader
	stdout   io.Writer
	stderr   io.Writer
	flags    flags
	warnings lint.Findings         // those printed so far
	printed  map[lint.Finding]bool // the same as a set

	terminal bool // whether stdout is one

	readAhead map[string][]byte // files that were read to detect their format; a pipe cannot be read twice
}

// exitError ends the program with a code of its own. Without a text it is no error to tell about.
type exitError struct {
	code int
	text string
}

func (e exitError) Error() string { return e.text }

// Exit is an error that ends the program with a code of its own. Without a text nothing is printed.
func Exit(code int, text string) error { return exitError{code, text} }

// rootCommand builds the tree anew: it is short, and shares nothing between runs.
func (s *session) rootCommand() *cobra.Command {
	name, _, _ := strings.Cut(s.program.Name, " ")
	root := &cobra.Command{
		Use:         name,
		Annotations: map[string]string{cobra.CommandDisplayNameAnnotation: s.program.Name},
		Short:       "Manage the resources of a DGate gateway",
		Long:        rootHelp,
		Example: "  " + s.program.Name + " apply -f resources.yaml\n  " +
			s.program.Name + " service create users urls=http://10.0.0.1:8080\n  " +
			s.program.Name + ` route create users 'paths=/users/*' service=users use:='[{"key-auth":{}}]'`,
		SilenceErrors: true,
		SilenceUsage:  true,
		// A script for the shell completes programs, not the commands of another one.
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: s.program.Name != name},
		RunE:              func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			s.chooseOutput(cmd)
			if s.flags.version {
				cmd.RunE = func(*cobra.Command, []string) error { return s.printVersion() }
			}
			return nil
		},
	}
	s.flags.register(root.PersistentFlags(), s.program.Getenv)
	root.AddGroup(
		&cobra.Group{ID: groupResources, Title: "Resources:"}, &cobra.Group{ID: groupFiles, Title: "Resource files:"},
		&cobra.Group{ID: groupHistory, Title: "History:"}, &cobra.Group{ID: groupNode, Title: "Server:"},
	)
	if s.program.Commands != nil {
		root.AddGroup(&cobra.Group{ID: GroupAuthors, Title: "Development, without a server:"})
		root.AddCommand(s.program.Commands()...)
	}
	root.AddCommand(s.nounCommands()...)
	root.AddCommand(s.applyCommand(), s.candidateCommand(), s.diffCommand(), s.exportCommand(), s.importCommand())
	root.AddCommand(s.deployCommand(), s.historyCommand(), s.revertCommand(), s.rollbackCommand())
	root.AddCommand(s.nodeCommands()...)
	root.AddCommand(s.backupCommand(), s.restoreCommand(), s.versionCommand())
	root.SetHelpCommand(helpCommand(root))
	_ = root.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(formats, cobra.ShellCompDirectiveNoFileComp))
	_ = root.RegisterFlagCompletionFunc("namespace", s.completeNames("namespace"))
	s.completeFlags(root)
	return root
}

const (
	groupResources = "resources"
	groupFiles     = "files"
	groupHistory   = "history"
	groupNode      = "node"

	// GroupAuthors is the group of commands for authors of modules.
	GroupAuthors = "authors"
)

const rootHelp = `Manage the resources of a DGate gateway.

Keep them in a resource file that declares a project, and deploy it with apply.
To start a project, run "caddy dgate init <directory>".

Values are given as key=value; lists are separated by commas, durations are
written like 50ms. key:=json takes a JSON value, key@=file the content of a file.`

// caddyOnlyCommands are hidden commands that point to those of caddy dgate.
func caddyOnlyCommands() (commands []*cobra.Command) {
	for _, name := range []string{"init", "dev", "test", "check"} {
		text := name + " is not part of dgate-cli: run caddy dgate " + name + ", with a Caddy that has the DGate plugin"
		commands = append(commands, &cobra.Command{
			Use: name, Long: text, Hidden: true, DisableFlagParsing: true,
			RunE: func(*cobra.Command, []string) error { return errors.New(text) },
		})
	}
	return commands
}

// helpCommand is "help [command…]", on every level.
func helpCommand(parent *cobra.Command) *cobra.Command {
	return &cobra.Command{
		Use: "help [command]", Aliases: []string{"h"}, Short: "Show help for a command",
		RunE: func(_ *cobra.Command, args []string) error {
			target, rest, err := parent.Find(args)
			if err != nil || len(rest) > 0 {
				return noTopic(target, args[len(args)-max(1, len(rest))])
			}
			target.InitDefaultHelpFlag() // which cobra adds only to what it runs
			return target.Help()
		},
	}
}

func (s *session) versionCommand() *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print the version and build commit",
		Args: cobra.NoArgs, ValidArgsFunction: cobra.NoFileCompletions, Example: "  " + s.program.Name + " version",
		RunE: func(*cobra.Command, []string) error { return s.printVersion() },
	}
}

func (s *session) printVersion() error {
	_, err := fmt.Fprintf(s.stdout, "%s version %s\n", s.program.Name, s.program.Version)
	return err
}

// nodeCommands are about the server, not about resources.
func (s *session) nodeCommands() []*cobra.Command {
	status := s.statusCommand()
	changelog := s.nodeCommand(
		"changelog", "Show the change count and a state hash for comparing nodes", http.MethodGet, "changelog",
	)
	status.GroupID, changelog.GroupID = groupNode, groupNode
	return []*cobra.Command{
		status,
		s.explainCommand(),
		s.auditCommand(),
		s.clusterCommand(),
		s.policyCommand(),
		s.projectCommand(),
		s.scheduleCommand(),
		s.statsCommand(),
		s.usageReportCommand(),
		s.tailCommand(),
		s.consoleCommand(),
		changelog,
		s.typesCommand(),
		s.schemaCommand(),
	}
}

// nodeCommand prints the answer to a request without a body.
func (s *session) nodeCommand(use, short, method string, path ...string) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short, Args: cobra.NoArgs, Example: "  " + s.program.Name + " " + strings.Join(path, " "),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.call(cmd, adminclient.Call{Method: method, Path: path}, s.last(s.printData))
		},
	}
}
