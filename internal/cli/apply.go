package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/change/divide"
	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/lib/text/envfile"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

const filesHelp = `

Files are YAML or JSON with one list of resources per kind, in the format of
export and of the Caddyfile's resources option. For a directory, its .yaml, .yml
and .json resource files are read; - reads standard input. Resources without a
namespace go into the one given by -n, or into default. An entry of namespaces
without a name describes that namespace.

The line "edition: 2027" selects the current defaults for its file. Unlisted
namespaces that the file uses are created or given the safe defaults.

If a file declares a project, as in "project: shop", --prune deletes the members
of that project that the files no longer list, and nothing else.

Without a project, --prune deletes all unlisted resources that belong to none. It
is limited to kinds that have a list in the files, even an empty one (routes: []),
to namespaces named by the files or by -n, and, for documents, to the collections
of listed documents. Namespaces and tokens are then never deleted.`

// fileInput are the flags of commands that read resource files.
type fileInput struct {
	names    []string
	env      []string
	envfiles []string
	prune    bool
	replace  bool // only apply has this flag
	adopt    bool

	check func(manifest.Files) error // if set, it can refuse the files before anything is sent
}

// register adds them. -f is --follow elsewhere; here it is the file.
func (f *fileInput) register(s *session, cmd *cobra.Command) {
	f.registerSources(s, cmd)
	cmd.Flags().BoolVar(&f.prune, "prune", false, "delete resources that the files do not list")
	s.strictFlag(cmd)
}

// registerSources adds those that deploy has too.
func (f *fileInput) registerSources(s *session, cmd *cobra.Command) {
	cmd.Flags().StringArrayVarP(
		&f.names, "file", "f", nil, "resource `file`, directory, pattern such as '*.yaml', or -; may be repeated",
	)
	cmd.Flags().StringSliceVar(
		&f.env, "env", nil,
		"environment `variable` that {env.…} may expand in any value, such as urls; may be repeated",
	)
	cmd.Flags().StringSliceVar(&f.envfiles, "envfile", nil, envfile.Usage)
	cmd.Flags().BoolVar(&f.adopt, "adopt", false, "take over listed resources that belong to another project")
	s.showValuesFlag(cmd)
	cmd.Flags().BoolVar(&s.flags.follow, "follow", s.flags.follow, "follow redirects (env DGATE_FOLLOW_REDIRECTS)")
}

func (s *session) applyCommand() *cobra.Command {
	var in fileInput
	var yes, dryRun bool
	var try trial
	cmd := &cobra.Command{
		Use: "apply -f <file>…", Short: "Apply resource files to the server", GroupID: groupFiles,
		Long: `Apply resource files to the server.

Shows a plan (+ create, ~ change, - delete), asks for confirmation if run in a
terminal, and applies all changes atomically. If one of the resources is modified
in the meantime, nothing is applied. Changes to more than 10,000 resources, or of
more than 23 MiB, are applied in several batches.

--rehearse and --canary test the changes on live traffic first; see candidate.

Exits with 0 if everything was applied or there was nothing to do, and 1 on
failure. A rehearsal exits with 0 for the verdict unchanged, 2 for changed, and 4
for inconclusive. With --accept upstream, differences that are only in upstream
requests or settings do not count. --wait exits with 0 if the canary is promoted,
2 if it is aborted, and 4 if --conclusive or --deadline ends it as inconclusive.` + filesHelp,
		Example: "  " + s.program.Name + " apply -f gateway.yaml\n  " + s.program.Name +
			" apply -f ./dgate --prune --yes",
		RunE: func(cmd *cobra.Command, args []string) error {
			return in.withPlan(s, cmd, args, func(client *adminclient.Client, p *plan) error {
				if p.effects.ReadOnly && !dryRun {
					return errReadOnly
				}
				if err := cmp.Or(s.showPlan(cmd, p), s.checkStrict()); err != nil || dryRun {
					return err
				}
				if !p.differs() {
					err := s.checkCanaries(cmd.Context(), client, p, in.prune, try.wanted())
					if err != nil || try.rehearse != 0 {
						return err
					}
					return p.recordCopies(cmd.Context(), client)
				}
				if try.wanted() {
					return try.run(s, cmd, client, p)
				}
				if err := s.confirm(yes); err != nil {
					return err
				}
				indexes, err := p.apply(cmd.Context(), client, s.warn)
				return cmp.Or(err, s.printApplied(cmd, indexes))
			})
		},
	}
	in.register(s, cmd)
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show the plan without applying it")
	cmd.Flags().BoolVar(&in.replace, "replace", false, "first abort a running rehearsal or canary of the same project")
	cmd.MarkFlagsMutuallyExclusive("replace", "dry-run")
	try.register(s, cmd)
	return cmd
}

func (s *session) diffCommand() *cobra.Command {
	var in fileInput
	cmd := &cobra.Command{
		Use: "diff -f <file>…", Short: "Show what apply would change", GroupID: groupFiles,
		Long: `Show what apply would change: + create, ~ change, - delete. Modules are shown as
a line diff. Secret values are never shown. A token with the read role suffices,
but then secret values are not compared and changed modules are not compiled.

Exits with 0 if there are no differences, 2 if there are, and 1 on failure.` + filesHelp,
		Example: "  " + s.program.Name + " diff -f gateway.yaml",
		RunE: func(cmd *cobra.Command, args []string) error {
			return in.withPlan(s, cmd, args, func(_ *adminclient.Client, p *plan) error {
				if err := cmp.Or(s.showPlan(cmd, p), s.checkStrict()); err != nil {
					return err
				}
				if p.differs() {
					return exitError{code: exitDifferences}
				}
				return nil
			})
		},
	}
	in.register(s, cmd)
	return cmd
}

// plan is what files and server have to do with each other.
type plan struct {
	files   manifest.Files
	ops     []adminclient.Operation
	parts   [][]int // the indexes of the ops in each transaction
	omitted []int   // the indexes of unchanged ops that are in no transaction, because the files do not fit in one
	limits  divide.Limits
	effects *adminclient.Effects
	status  *statusLine
}

// withPlan reads files, has the server make a plan, and calls use with it.
func (f *fileInput) withPlan(
	s *session, cmd *cobra.Command, args []string, use func(*adminclient.Client, *plan) error,
) error {
	names := append(f.names, args...)
	switch {
	case len(names) == 0:
		return errors.New("input error: no files; specify them with -f <file>")
	case s.flags.namespace == everywhere:
		return errEverywhere
	}
	if err := s.checkOutput(nil); err != nil {
		return err
	}
	if err := s.loadEnv(cmd, f.envfiles); err != nil {
		return err
	}
	status := s.statusLine()
	if !slices.Contains(names, manifest.Stdin) { // which could be the terminal
		status.set("reading files")
	}
	getenv := func(name string) (string, bool) { value := s.program.Getenv(name); return value, value != "" }
	reader := manifest.Reader{
		Env: getenv, Listed: f.env, Namespace: s.flags.namespace, Stdin: s.stdin, MaxSize: manifest.MaxExport,
	}
	files, err := reader.Read(names)
	if err != nil && !slices.Contains(names, manifest.Stdin) {
		files, err = s.readForReview(cmd, reader, names, err)
	}
	status.clear()
	s.warn(manifest.Unread(names)...)
	if err != nil {
		// Local secrets must not reach a server by accident, so .env is only suggested.
		if _, missing := os.Stat(".env"); missing == nil && len(f.envfiles) == 0 &&
			strings.Contains(err.Error(), "the environment variable") {
			return fmt.Errorf("%w\nto use the values in .env, add --envfile .env", err)
		}
		return err
	}
	if len(files.Unmatched) > 0 { // which --prune would take for a list of nothing
		return fmt.Errorf("no file matches %s", strings.Join(files.Unmatched, ", "))
	}
	for _, name := range files.Passed {
		fmt.Fprintf(s.stderr, "skipped: %s lists no resources\n", name)
	}
	if f.check != nil {
		if err := f.check(files); err != nil {
			return err
		}
	}
	s.warn(projectElsewhere(files, s.flags.namespace)...)
	client, err := s.client(cmd.Flags().Changed)
	if err != nil {
		return err
	}
	defer client.Close()
	client = client.Via(adminclient.FromFile)
	if err := client.CheckUnattended(cmd.Context()); err != nil {
		return err
	}
	if f.replace {
		if err := s.abortCandidatesOf(cmd.Context(), client, files.Project); err != nil {
			return err
		}
	}
	p, err := f.plan(cmd.Context(), s, client, files)
	if err != nil {
		return err
	}
	left, err := p.leftByAdoption(cmd.Context(), client)
	if err != nil {
		return err
	}
	s.warn(left...)
	return use(client, p)
}

// plan has the server plan the changes that make it match the files, and prints the warnings.
func (f *fileInput) plan(
	ctx context.Context, s *session, client *adminclient.Client, files manifest.Files,
) (*plan, error) {
	if err := s.checkGuards(ctx, client, files); err != nil {
		return nil, err
	}
	p := &plan{files: files, status: s.statusLine(), limits: s.program.Limits}
	requirements, err := readRequirements(ctx, client, files)
	if err != nil {
		return nil, err
	}
	removals, err := s.removals(ctx, client, files, requirements, f.prune)
	if err != nil {
		return nil, err
	}
	if p.ops, err = s.meet(ctx, client, requirements, removals); err != nil {
		return nil, err
	}
	for _, r := range files.Resources {
		p.ops = append(p.ops, adminclient.Operation{Put: r.Object, Adopt: f.adopt})
	}
	p.ops = append(p.ops, removals...)
	p.effects = &adminclient.Effects{JSON: []byte(`{"results":[]}`)}
	if len(p.ops) > 0 {
		if err := p.ask(ctx, client); err != nil {
			return nil, files.Resources.Locate(err)
		}
	}
	locate := files.Resources.Places().Located
	for _, r := range files.Resources { // the server gets only the hashes of keys and tokens
		s.warnAt(lint.Guessable(r.Object), locate)
	}
	s.warnAt(files.Warnings, locate)
	s.warnAt(p.effects.Warnings, locate)
	if f.adopt {
		found, err := p.takeoverWarnings(ctx, client)
		if err != nil {
			return nil, err
		}
		s.warnAt(found, locate)
	}
	return p, nil
}

// loadEnv adds the variables of files to the environment.
func (s *session) loadEnv(cmd *cobra.Command, files []string) error {
	warnings, err := envfile.Load(files, s.program.Setenv)
	s.warn(lint.FromMessages(lint.EnvFileSyntax, warnings)...)
	if !cmd.Flags().Changed("follow") { // its default was read before the files
		s.flags.follow, _ = strconv.ParseBool(s.program.Getenv("DGATE_FOLLOW_REDIRECTS"))
	}
	return err
}

// differs tells whether there is something to do.
func (p *plan) differs() bool { return differs(p.effects) }

func differs(effects *adminclient.Effects) bool {
	return slices.ContainsFunc(effects.Each, func(e adminapi.Effect) bool { return e.Action != adminapi.Unchanged })
}

// recordCopies applies a plan without differences if its files have copied a manual change. The server then knows
// that their next edit of it overwrites nothing.
func (p *plan) recordCopies(ctx context.Context, client *adminclient.Client) (err error) {
	if slices.ContainsFunc(p.effects.Each, func(e adminapi.Effect) bool { return e.Copied }) {
		_, err = p.apply(ctx, client, func(...lint.Finding) {})
	}
	return err
}

// guarded are the operations for what the plan was made on, and for nothing later. What is as it
// should be is among them: it must still be so.
func (p *plan) guarded() []adminclient.Operation {
	ops := make([]adminclient.Operation, len(p.ops))
	for i, op := range p.ops {
		op.Version = cmp.Or(op.Version, &p.effects.Each[i].Version)
		ops[i] = op
	}
	return ops
}

// refused is the error of an apply whose plan was accepted.
func (p *plan) refused(err error) error {
	located := p.files.Resources.Locate(err)
	if resource.CodeOf(err) == resource.PreconditionFailed {
		return fmt.Errorf(
			"%w; it has changed since the plan was made, and nothing was applied: run the command again", located,
		)
	}
	return located
}

// confirm asks for confirmation in a terminal, unless yes is set.
func (s *session) confirm(yes bool) error {
	if yes || !isTerminal(s.stdin) {
		return nil
	}
	fmt.Fprint(s.stderr, "apply this? [y/N] ")
	line, err := bufio.NewReader(s.stdin).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("read response: %w", err)
	}
	switch strings.ToLower(strings.TrimSpace(line)) {
	case "y", "yes":
		return nil
	}
	return errors.New("nothing was applied")
}

func isTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
