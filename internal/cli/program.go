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
	"github.com/dgate-io/caddy-dgate/internal/cli/cluster"
	"github.com/dgate-io/caddy-dgate/internal/cli/importexport"
	"github.com/dgate-io/caddy-dgate/internal/cli/reports"
	"github.com/dgate-io/caddy-dgate/internal/cli/rollouts"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/version"
)

const exitOK = 0

// GroupAuthors is the group of commands for authors of modules.
const GroupAuthors = "authors"

// Program is the command line tool, configured for the binary that contains it. The zero value is dgate-cli.
type Program struct {
	// Name is what help calls the program, such as "caddy dgate".
	Name string
	// Version is what the version command prints. Its first part is also sent to the server. Default: that of the
	// build.
	Version version.Info
	// LookupEnv reads the environment. Default: [os.LookupEnv].
	LookupEnv func(string) (string, bool)
	// Commands returns the commands that this program has besides those of dgate-cli, namely those that need the script
	// engine or Caddy. Their group is [GroupAuthors], and their errors can carry an exit code; see [Exit]. Default:
	// none.
	Commands func() []*cobra.Command
	// Limits bound the batches of apply. Default: those of a server.
	Limits divide.Limits
}

// Run runs dgate-cli with args, which do not begin with the program's name, and returns the exit code.
func Run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	return Program{}.Run(ctx, args, stdin, stdout, stderr)
}

// Command returns the tree of commands, for callers that inspect it.
func (p Program) Command() *cobra.Command { return p.newCommands().rootCommand(p.Commands) }

// newCommands begins a session, with defaults for the fields of p that are not set.
func (p Program) newCommands() *commands {
	p.Name = cmp.Or(p.Name, "dgate-cli")
	if p.Version == (version.Info{}) {
		p.Version = version.Get()
	}
	if p.LookupEnv == nil {
		p.LookupEnv = os.LookupEnv
	}

	return &commands{Session: &session.Session{
		ProgramName: p.Name, Version: p.Version, LookupEnv: p.LookupEnv, Limits: p.Limits,
	}}
}

// Run runs the program with args, which do not begin with the program's name, and returns the exit code.
func (p Program) Run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	s := p.newCommands()
	s.Stdin = stdin
	s.Stdout = stdout
	s.Stderr = stderr

	root := s.rootCommand(p.Commands)
	// This is dgate-cli, which lacks the commands that need Caddy.
	if p.Commands == nil {
		root.AddCommand(caddyOnlyCommands()...)
	}

	if args == nil {
		args = []string{} // for nil, cobra would use os.Args
	}
	root.SetArgs(args)
	root.SetIn(stdin)
	root.SetOut(stdout)
	root.SetErr(stderr)

	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return exitOK
	}

	// No subcommand was recognized, perhaps because it is another tool's, or the words are swapped, as in "get routes".
	if cmd == root {
		err = cmp.Or(suggestCommand(root, args), err)
	}
	if message := err.Error(); message != "" { // an error may carry only an exit code
		fmt.Fprintln(stderr, text.Printable(message))
	}
	return session.ExitCode(err)
}

// commands builds and runs the commands of this package.
type commands struct {
	*session.Session

	yes, ifAbsent bool // flags of create
	safeDefaults  bool // a flag of namespace create and set

	// Flags of documents.
	limit, offset int
	prefix, after string
	allDocuments  bool
}

// Exit returns an error that ends the program with the given exit code. If text is empty, nothing is printed.
func Exit(code int, text string) error { return session.Exit(code, text) }

// rootCommand builds a new tree of commands, so that runs share nothing. extraCommands is [Program.Commands], and may
// be nil.
func (s *commands) rootCommand(extraCommands func() []*cobra.Command) *cobra.Command {
	name, _, _ := strings.Cut(s.ProgramName, " ") // "caddy" for "caddy dgate"
	root := &cobra.Command{
		Use:         name,
		Annotations: map[string]string{cobra.CommandDisplayNameAnnotation: s.ProgramName},
		Short:       "Manage the resources of a DGate gateway",
		Long:        rootHelp,
		Example: session.SafeDefaultsExample(s.ProgramName) + "\n  " +
			s.ProgramName + " apply -f resources.yaml\n  " +
			s.ProgramName + " service create users urls=http://10.0.0.1:8080\n  " +
			s.ProgramName + ` route create users 'paths=/users/*' service=users use:='[{"key-auth":{}}]'`,
		SilenceErrors: true,
		SilenceUsage:  true,
		// A completion script is for a whole program, so there is none if this is a subcommand of another.
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: s.ProgramName != name},
		RunE:              func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		PersistentPreRunE: s.applyGlobalFlags,
	}

	root.SetGlobalNormalizationFunc(session.NormalizeFlag)
	s.Flags.Register(root.PersistentFlags(), s.Getenv)
	root.AddGroup(
		&cobra.Group{ID: session.GroupResources, Title: "Resources:"},
		&cobra.Group{ID: session.GroupFiles, Title: "Resource files:"},
		&cobra.Group{ID: session.GroupHistory, Title: "History:"},
		&cobra.Group{ID: session.GroupNode, Title: "Server:"},
	)

	if extraCommands != nil {
		root.AddGroup(&cobra.Group{ID: GroupAuthors, Title: "Development, without a server:"})
		root.AddCommand(extraCommands()...)
	}
	root.AddCommand(s.kindCommands()...)
	root.AddCommand(rollouts.Commands(s.Session)...)
	root.AddCommand(importexport.Commands(s.Session)...)
	root.AddCommand(cluster.Commands(s.Session)...)
	root.AddCommand(reports.Commands(s.Session)...)
	root.AddCommand(s.historyCommand(), s.revertCommand(), s.rollbackCommand())
	root.AddCommand(s.serverCommands()...)
	root.AddCommand(s.versionCommand())

	root.SetHelpCommand(session.HelpCommand(root))
	outputFormats := cobra.FixedCompletions(session.Formats, cobra.ShellCompDirectiveNoFileComp)
	// Registering fails only for a flag that does not exist, or already has a completion.
	_ = root.RegisterFlagCompletionFunc("output", outputFormats)
	_ = root.RegisterFlagCompletionFunc("namespace", s.completeNames("namespace"))
	session.CompleteEnvironments(root)
	s.registerFlagCompletions(root)
	session.HideRefusedFlags(root)
	return root
}

// applyGlobalFlags runs before each command. It sets the default output format, the namespace and the accepted
// warnings, and lets --version replace the command.
func (s *commands) applyGlobalFlags(cmd *cobra.Command, _ []string) error {
	s.SetDefaultOutput(cmd)
	if s.Flags.Version {
		cmd.RunE = func(*cobra.Command, []string) error { return s.printVersion() }
		return nil
	}

	if err := s.SelectNamespace(cmd); err != nil {
		return err
	}
	s.ResolveAccepted(cmd)
	return nil
}

const rootHelp = `Manage the resources of a DGate gateway.

Keep them in a resource file that declares a project, and deploy it with apply.
To start a project, run "caddy dgate init <directory>".

Values are given as key=value; lists are separated by commas, durations are
written like 50ms. key:=json takes a JSON value, key@=file the content of a file.`

// caddyOnlyNames are the commands that caddy dgate has, and dgate-cli lacks.
var caddyOnlyNames = []string{"init", "dev", "test", "check"}

// caddyOnlyCommands returns hidden commands that fail with the advice to use caddy dgate.
func caddyOnlyCommands() (commands []*cobra.Command) {
	for _, name := range caddyOnlyNames {
		text := name + " is not part of dgate-cli: run caddy dgate " + name + ", with a Caddy that has the DGate plugin"
		commands = append(commands, &cobra.Command{
			Use: name, Long: text, Hidden: true, DisableFlagParsing: true,
			RunE: func(*cobra.Command, []string) error { return errors.New(text) },
		})
	}
	return commands
}

func (s *commands) versionCommand() *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print the version and build commit",
		Args: cobra.NoArgs, ValidArgsFunction: cobra.NoFileCompletions, Example: "  " + s.ProgramName + " version",
		RunE: func(*cobra.Command, []string) error { return s.printVersion() },
	}
}

func (s *commands) printVersion() error {
	_, err := fmt.Fprintf(s.Stdout, "%s version %s\n", s.ProgramName, s.Version)
	return err
}

// serverCommands returns the commands that ask about the server instead of managing resources.
func (s *commands) serverCommands() []*cobra.Command {
	changelog := s.NewRequestCommand(
		"changelog", "Show the change count and a state hash for comparing nodes", http.MethodGet, "changelog",
	)
	changelog.GroupID = session.GroupNode
	return []*cobra.Command{
		s.policyCommand(),
		s.projectCommand(),
		s.scheduleCommand(),
		s.consoleCommand(),
		changelog,
		s.typesCommand(),
		s.schemaCommand(),
	}
}
