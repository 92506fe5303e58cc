package command

import (
	"bufio"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/adminapi/dgateapp"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/cli"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// Exit codes of check.
const (
	exitErrors   = 1
	exitWarnings = 2
)

// checkFlags holds the values of the flags of check.
type checkFlags struct {
	paths     []string
	variables variables
	options   lint.Options
}

// checkCommand validates resource files as a server would.
func checkCommand() *cobra.Command {
	flags := &checkFlags{options: lint.Options{Strict: true}}
	cmd := &cobra.Command{
		Use: "check [-f <file>…]", Short: "Validate resource files and modules, or a backup", GroupID: cli.GroupAuthors,
		Long: `Validate resource files and modules without a server, reporting the same errors
and warnings. Modules are compiled and policies are provisioned. Every referenced
resource must be in the files, except for the namespace that -n names. Variables
and files that hold secrets, keys, tokens and certificates may be missing.
If the files refer to another project, name its files too: -f shop -f platform.

Without arguments, checks the current directory. For a directory, .env is read too.
A Caddyfile beside the files is checked for logins that are ordered after dgate.

Before an upgrade, run the new binary on a backup. It lists the resources that it
would reject or warn about. It needs no encryption key, and does not check
secret values or documents.

Exits with 0 if everything is valid, 1 if there are errors, and 2 if there are
only warnings. -o json lists all with their names and locations.`,
		Example: "  caddy dgate check\n  caddy dgate check -f gateway.yaml\n  caddy dgate check -f dgate.backup",
		RunE:    flags.run,
	}

	cmd.Flags().StringArrayVarP(
		&flags.paths, "file", "f", nil,
		"resource `file`, directory, pattern such as '*.yaml', backup, or -; may be repeated",
	)
	cmd.Flags().StringSliceVar(
		&flags.variables.allowed, "env", nil,
		"environment `variable` that {env.…} may expand in any value, and that modules can read; may be repeated",
	)
	session.Confined(cmd)
	flags.variables.addFlags(cmd, session.EnvironmentForFiles)
	cmd.Flags().String(
		settingsFlag, "",
		"`fields` of the namespace of -n, if no file lists it: 'denyByDefault: true', or the output of namespace get",
	)
	session.AddWarningFlags(cmd, &flags.options, "exit with 2 on any warning")
	cmd.Flags().Bool("follow", false, "")
	_ = cmd.Flags().MarkHidden("follow") // shadows the global --follow, so that -f can mean --file
	return cmd
}

// run loads the environment files, and checks the paths of -f and args, or else the current directory.
func (f *checkFlags) run(cmd *cobra.Command, args []string) error {
	paths := slices.Concat(f.paths, args)
	if len(paths) == 0 {
		paths = []string{"."}
	}

	namespace, _ := cmd.Flags().GetString("namespace") // a global flag, so this cannot fail

	if err := f.variables.load(cmd, paths[0]); err != nil {
		return err
	}
	if err := runCheck(cmd, paths, &f.variables, namespace, f.options); err != nil {
		if hint := f.variables.environment.Hint(f.variables.allowed); hint != "" {
			fmt.Fprintln(cmd.ErrOrStderr(), hint)
		}
		return err
	}
	return nil
}

// runCheck validates the resource files at paths, or a single backup, and prints the findings. namespace is the value
// of -n. If the check fails, the error carries the exit code.
func runCheck(cmd *cobra.Command, paths []string, vars *variables, namespace string, options lint.Options) error {
	// Buffer stdin, so that isBackup can peek at it without consuming it.
	stdin := bufio.NewReader(cmd.InOrStdin())
	cmd.SetIn(stdin)

	for _, name := range paths {
		fileIsBackup, err := isBackup(name, stdin)
		if err != nil {
			return err
		}
		if !fileIsBackup {
			continue
		}

		if vars.environment.File != "" {
			return fmt.Errorf("%s is a backup, which is checked as a whole: omit --environment", name)
		}
		if len(paths) > 1 || cmd.Flags().Changed("namespace") {
			return fmt.Errorf("%s is a backup, which is checked as a whole: omit other files and -n", name)
		}
		if cmd.Flags().Changed(settingsFlag) {
			return fmt.Errorf("%s is a backup, which contains its namespaces: omit --%s", name, settingsFlag)
		}
		return checkBackup(cmd, name, vars.allowed, options)
	}
	return checkResourceFiles(cmd, paths, vars, namespace, options)
}

// checkResourceFiles is [runCheck] for paths that include no backup.
func checkResourceFiles(
	cmd *cobra.Command, paths []string, vars *variables, namespace string, options lint.Options,
) error {
	files, warnings, validationErr := validateFiles(cmd, paths, vars, namespace)
	caddyfileFindings := checkCaddyfiles(cmd.Context(), paths)
	warnings = append(warnings, manifest.UnreadFileWarnings(paths)...)
	filesNamed := cmd.Flags().NArg() > 0 || cmd.Flags().Changed("file")
	if validationErr == nil && caddyfileFindings == nil && len(files.ListedKinds) == 0 && !filesNamed {
		warningPrinter(cmd)(options.WithoutAccepted(warnings))
		return cli.Exit(exitErrors, "no resource files in this directory; specify them with -f <file>")
	}

	findings := append(findingsOf(files.Resources, warnings, validationErr), caddyfileFindings...)
	exitErr := printReport(cmd, findings, len(files.Resources), options)
	if len(files.Projects) > 0 && refersToUnlisted(files.Resources) {
		fmt.Fprintln(cmd.ErrOrStderr(), "if another project has the missing resources, add its files with -f")
	}
	if len(files.UnresolvedPlaceholders) > 0 {
		fmt.Fprintf(
			cmd.ErrOrStderr(),
			"not checked, because they have no value here: %s\n",
			strings.Join(files.UnresolvedPlaceholders, ", "),
		)
	}
	return exitErr
}

// refersToUnlisted reports whether a resource refers to an unlisted one, other than its namespace.
func refersToUnlisted(resources manifest.Resources) bool {
	listed := map[resource.Key]bool{}
	for _, r := range resources {
		listed[r.Key()] = true
	}

	isUnlisted := func(ref resource.Reference) bool { return !listed[ref.Target] && ref.Target.Kind != "namespace" }
	return slices.ContainsFunc(resources, func(r manifest.Resource) bool {
		return slices.ContainsFunc(r.References(), isUnlisted)
	})
}

// printReport prints the findings. In text output, it adds the number of valid resources unless a finding fails the
// check. The returned error carries the exit code.
func printReport(cmd *cobra.Command, findings []finding, resourceCount int, options lint.Options) error {
	findings = slices.DeleteFunc(findings, func(f finding) bool { return options.Accepts(f.asWarning()) })
	exitErr := exitErrorFor(findings, options)

	if !cmd.Flags().Changed("output") {
		out := cmd.ErrOrStderr()
		writeFindings(out, styleOf(out), findings)
		if exitErr == nil {
			fmt.Fprintf(cmd.OutOrStdout(), "%d resources are valid\n", resourceCount)
		}
		return exitErr
	}

	format, _ := cmd.Flags().GetString("output") // a global flag, so this cannot fail
	if format != "json" {
		return fmt.Errorf("check prints text, or json with -o json, and not %s", format)
	}
	enc := json.NewEncoder(cmd.OutOrStdout())
	enc.SetIndent("", "  ")
	if err := enc.Encode(findings); err != nil {
		return err
	}
	return exitErr
}

// exitErrorFor returns an error with the exit code for the findings, or nil if none of them fails the check.
func exitErrorFor(all []finding, options lint.Options) error {
	switch {
	case slices.ContainsFunc(all, func(f finding) bool { return f.Level == "error" }):
		return cli.Exit(exitErrors, "")
	case slices.ContainsFunc(all, func(f finding) bool { return options.Fails(f.asWarning()) }):
		return cli.Exit(exitWarnings, "")
	}
	return nil
}

// validateFiles reads the files at paths and validates their resources against an empty store.
func validateFiles(
	cmd *cobra.Command, paths []string, vars *variables, namespace string,
) (files manifest.Files, warnings lint.Findings, err error) {
	reader := vars.newReader()
	reader.Namespace = namespace
	reader.Stdin = cmd.InOrStdin()
	reader.AllowMissingSecrets = true
	reader.MaxSize = manifest.MaxExportSize
	reader.AllowSeveralProjects = true

	if files, err = reader.Read(paths); err != nil {
		return files, nil, err
	}

	app, err := newValidator(vars.allowed)
	if err != nil {
		return files, nil, err
	}

	var namespaceSettings []byte
	if flag := cmd.Flag(settingsFlag); flag.Changed {
		namespaceSettings = []byte(flag.Value.String())
	}
	resources, err := withFlagNamespace(files.Resources, namespace, namespaceSettings)
	if err != nil {
		return files, nil, fmt.Errorf("--%s: %w", settingsFlag, err)
	}
	if namespaceSettings != nil { // otherwise, only the server knows the guards of the namespace
		flagNamespace := resources[0] // withFlagNamespace has put it first
		if err := checkGuardsAgainstNamespace(files, flagNamespace); err != nil {
			return files, nil, err
		}
	}

	warnings, err = app.CheckResources(change.WithFileDefects(cmd.Context(), files.Defects), resources)
	warnings = withoutRenderedPlaceholders(warnings, files.Resources)
	warnings = append(warnings, namedMatcherWarnings(files.Resources)...)
	warnings = append(warnings, files.Warnings...)
	for _, pattern := range files.UnmatchedPatterns {
		warnings = append(warnings, lint.NoFileMatches.New("no file matches %s", pattern))
	}
	return files, warnings, err
}

// newValidator returns an in-memory dgate app for validating resources. The app is provisioned but never started.
// envNames lists the environment variables that modules may read.
func newValidator(envNames []string) (dgateapp.Validator, error) {
	// Allow all Caddy directives, because only the real server knows which ones it enables.
	options, err := json.Marshal(map[string]any{"storage": "memory", "env": envNames, "directives": []string{"*"}})
	if err != nil {
		return nil, err
	}

	silent := &caddy.CustomLog{Level: "PANIC"}
	ctx, err := caddy.ProvisionContext(&caddy.Config{
		Logging: &caddy.Logging{Logs: map[string]*caddy.CustomLog{caddy.DefaultLoggerName: silent}},
		AppsRaw: caddy.ModuleMap{"dgate": options},
	})
	if err != nil {
		return nil, err
	}

	app, err := ctx.App("dgate")
	if err != nil {
		return nil, err
	}
	return app.(dgateapp.Validator), nil
}
