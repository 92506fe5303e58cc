package plan

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/lib/text/envfile"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// Input holds the flags of commands that read resource files.
type Input struct {
	fileNames   []string
	env         []string // the variables that --env allows in any value
	envfiles    []string
	environment session.Environment
	Prune       bool
	Adopt       bool

	// StopsAtWarnings says that the command stops by itself if it would delete resources despite unread files.
	StopsAtWarnings bool
	findUnread      func(resource.Key) string // see [manifest.UnreadFileFinder]; nil if no files were read

	// AlsoDelete are resources outside the files' project that the plan deletes too.
	AlsoDelete []resource.Key

	// Consistency says whether [Input.RunWithPlan] may rely on the data of the node that it reaches.
	Consistency Consistency

	CheckFiles func(manifest.Files) error // if set, it can refuse the files before anything is sent

	// BeforePlan, if set, is called once the server is connected, with the project of the files.
	BeforePlan func(ctx context.Context, client *adminclient.Client, project string) error
}

// AddFlags adds the flags of apply and diff. -f is --follow elsewhere; here it is the file.
func (in *Input) AddFlags(s *session.Session, cmd *cobra.Command) {
	in.AddSourceFlags(s, cmd)
	cmd.Flags().BoolVar(&in.Prune, "prune", false, "delete resources that the files do not list")
	s.AddStrictFlags(cmd)
}

// AddSourceFlags adds the flags that deploy shares with apply and diff.
func (in *Input) AddSourceFlags(s *session.Session, cmd *cobra.Command) {
	cmd.Flags().StringArrayVarP(
		&in.fileNames, "file", "f", nil, "resource `file`, directory, pattern such as '*.yaml', or -; may be repeated",
	)
	cmd.Flags().StringSliceVar(
		&in.env, "env", nil,
		"environment `variable` that {env.…} may expand in any value, such as urls; may be repeated",
	)
	cmd.Flags().StringSliceVar(&in.envfiles, "envfile", nil, envfile.Usage)
	session.Confined(cmd)
	in.environment.AddFlag(cmd, session.EnvironmentForFiles)
	cmd.Flags().BoolVar(&in.Adopt, "adopt", false, "take over listed resources that belong to another project")
	s.AddShowValuesFlag(cmd)
	cmd.Flags().BoolVar(
		&s.Flags.ShowVariables, "show-variables", false,
		"show the old and new values of variables in the plan, in place of {env.…}",
	)
	cmd.Flags().BoolVar(&s.Flags.Follow, "follow", s.Flags.Follow, "follow redirects (env DGATE_FOLLOW_REDIRECTS)")
}

// RunWithPlan reads the resource files that -f and args name, has the server plan the changes, prints the warnings, and
// calls use with the plan. It applies nothing itself.
func (in *Input) RunWithPlan(
	s *session.Session, cmd *cobra.Command, args []string, use func(*adminclient.Client, *Plan) error,
) error {
	files, err := in.load(s, cmd, args)
	if err != nil {
		return in.withEnvironmentHint(err)
	}

	if in.CheckFiles != nil {
		if err := in.CheckFiles(files); err != nil {
			return err
		}
	}
	s.Warn(ProjectElsewhereWarnings(files, s.Flags.Namespace)...)

	client, err := s.NewClient(cmd.Flags().Changed)
	if err != nil {
		return err
	}
	defer client.Close()
	client = client.WithSource(adminclient.FromFile)

	p, err := in.planConsistently(cmd.Context(), s, client, files)
	if err != nil {
		return err
	}

	warnings, err := p.leftOutOfProjectWarnings(cmd.Context(), client)
	if err != nil {
		return err
	}
	s.Warn(warnings...)
	return use(client, p)
}

// load reads the variables and the resource files that the flags and args name.
func (in *Input) load(s *session.Session, cmd *cobra.Command, args []string) (manifest.Files, error) {
	names := slices.Concat(in.fileNames, args)
	usesWorkingDirectory := len(names) == 0 && in.environment.IsSelected()
	switch {
	case usesWorkingDirectory:
		names = []string{"."}
	case len(names) == 0:
		return manifest.Files{}, errors.New("input error: no files; specify them with -f <file>")
	}
	if s.Flags.Namespace == session.AllNamespaces {
		return manifest.Files{}, session.ErrAllNamespaces
	}
	// These commands print no single resource, so there is no kind.
	if err := s.CheckOutputFormat(nil); err != nil {
		return manifest.Files{}, err
	}

	if err := in.loadVariables(s, cmd); err != nil {
		return manifest.Files{}, err
	}

	files, err := in.readFiles(s, cmd, names)
	if err == nil && usesWorkingDirectory && len(files.ListedKinds) == 0 {
		return files, errors.New("no resource files in this directory; specify them with -f <file>")
	}
	return files, err
}

// loadVariables reads the file of -e, and then those of --envfile.
func (in *Input) loadVariables(s *session.Session, cmd *cobra.Command) error {
	if err := in.environment.Load(s.Getenv); err != nil {
		return err
	}
	return s.LoadEnv(cmd, in.envfiles)
}

// readFiles reads the resource files with the given names. It tells the user about files that it has left out.
func (in *Input) readFiles(s *session.Session, cmd *cobra.Command, names []string) (manifest.Files, error) {
	readsStdin := slices.Contains(names, manifest.Stdin)
	status := s.StatusLine()
	if !readsStdin { // the user may be typing standard input on the same terminal
		status.Set("reading files")
	}
	getenv := func(name string) (string, bool) {
		value := s.Getenv(name)
		return value, value != ""
	}
	reader := manifest.Reader{
		LookupEnv:            getenv,
		EnvFaults:            s.EnvFaults,
		UnrestrictedEnvNames: in.env,
		AdviceForUnset:       in.environment.AdviceFor,
		Namespace:            s.Flags.Namespace,
		Stdin:                s.Stdin,
		MaxSize:              manifest.MaxExportSize,
	}.WithPublicValues(in.environment.File, in.environment.Values)

	files, err := reader.Read(names)
	// The read may have failed only for lack of secret values, which a caller with a read-only token does not need.
	// Standard input cannot be read again.
	if err != nil && !readsStdin {
		files, err = rereadWithoutSecrets(s, cmd, reader, names, err)
	}
	status.Clear()

	// Warn about files that a directory or pattern seems to include, but does not.
	s.Warn(manifest.UnreadFileWarnings(names)...)
	in.findUnread = manifest.UnreadFileFinder(names)
	if err != nil {
		return files, in.withEnvFileHint(err)
	}

	if len(files.UnmatchedPatterns) > 0 { // --prune would take this for files that list nothing
		return files, fmt.Errorf("no file matches %s", strings.Join(files.UnmatchedPatterns, ", "))
	}
	for _, name := range files.SkippedFiles {
		fmt.Fprintf(s.Stderr, "skipped: %s lists no resources\n", name)
	}
	return files, nil
}

// withEnvironmentHint suggests -e if --env seems to be meant for it.
func (in *Input) withEnvironmentHint(err error) error {
	if hint := in.environment.Hint(in.env); hint != "" {
		return fmt.Errorf("%w\n%s", err, hint)
	}
	return err
}

// withEnvFileHint suggests --envfile if err is about a variable, and there is a .env file that has not been read. Local
// secrets must not reach a server by accident, so the file is only suggested.
func (in *Input) withEnvFileHint(err error) error {
	_, statErr := os.Stat(".env")
	hasUnusedEnvFile := statErr == nil && len(in.envfiles) == 0
	_, lacksVariable := errors.AsType[*manifest.VariableError](err)
	if hasUnusedEnvFile && lacksVariable {
		return fmt.Errorf("%w\nto use the values in .env, add --envfile .env", err)
	}
	return err
}

// Plan has the server plan the changes that make its resources match the files, and prints the warnings. The operations
// are in this order: required namespaces, the resources of the files, and deletions. A namespace is required if the
// files use it without listing it, and their edition (a line that selects a set of defaults) demands safe settings.
func (in *Input) Plan(
	ctx context.Context, s *session.Session, client *adminclient.Client, files manifest.Files,
) (*Plan, error) {
	if err := checkGuardsInStoredNamespace(ctx, s, client, files); err != nil {
		return nil, err
	}

	p := &Plan{Files: files, statusLine: s.StatusLine(), limits: s.Limits}
	requiredNamespaces, err := readRequiredNamespaces(ctx, client, files)
	if err != nil {
		return nil, err
	}
	removals, err := planRemovals(ctx, s, client, files, requiredNamespaces, in.Prune)
	if err != nil {
		return nil, err
	}
	if err := in.checkNoneMoved(s, removals); err != nil {
		return nil, err
	}
	for _, key := range in.AlsoDelete {
		removals = append(removals, adminclient.Operation{Delete: key})
	}
	if p.Ops, err = planRequiredNamespaces(ctx, s, client, requiredNamespaces, removals); err != nil {
		return nil, err
	}

	for _, r := range files.Resources {
		p.Ops = append(p.Ops, adminclient.Operation{Put: r.Object, Adopt: in.Adopt})
	}
	p.Ops = append(p.Ops, removals...)
	p.Effects = &adminclient.Effects{JSON: []byte(`{"results":[]}`)} // the result if there are no operations

	if len(p.Ops) > 0 {
		if err := p.FetchEffects(ctx, client); err != nil {
			return nil, files.Resources.AddPlacesTo(err)
		}
	}

	if err := p.refuseDefects(s); err != nil {
		return nil, err
	}
	if err := p.refuseUnintendedEditions(s); err != nil {
		return nil, err
	}
	if err := printEditionWarnings(ctx, s, client, files, removals); err != nil {
		return nil, err
	}
	if err := in.printPlanWarnings(ctx, s, client, p); err != nil {
		return nil, err
	}
	return p, nil
}

// printPlanWarnings prints the warnings about the files and the effects of p, each with its place in the files.
func (in *Input) printPlanWarnings(ctx context.Context, s *session.Session, client *adminclient.Client, p *Plan) error {
	addPlaceInFile := p.Files.Resources.Places().WithPlace
	// This check runs on the client, because the plan of a token that may only read compares no secret values.
	for _, r := range p.Files.Resources {
		_, warnings := lint.GuessableCredentialFindings(r.Object).SplitDefects()
		s.WarnAt(warnings, addPlaceInFile)
	}
	s.WarnAt(p.Files.Warnings, addPlaceInFile)
	s.WarnAt(p.Effects.Warnings, addPlaceInFile)
	if !in.Adopt {
		return nil
	}

	found, err := p.takeoverWarnings(ctx, client)
	if err != nil {
		return err
	}
	s.WarnAt(found, addPlaceInFile)
	return nil
}
