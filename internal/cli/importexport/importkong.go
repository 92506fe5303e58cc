package importexport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/plan"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/importer/kong"
	"github.com/dgate-io/caddy-dgate/internal/importer/reimport"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

const kongHelp = `

Given a declarative configuration of Kong (_format_version 1.1 to 3.0, YAML or
JSON) in one or more files and directories, its services, routes, consumers and
plugins are imported into the namespace selected by -n, which is created if needed.
$NAME, ${NAME} and decK's ${{ env "DECK_NAME" }} are read from the environment.
Whatever is not converted is listed with its line. If it may be a guard, its routes
respond 501 until you replace their first step.`

// importFiles imports a Kong configuration or an OpenAPI document.
func (im *importer) importFiles(cmd *cobra.Command, args []string) error {
	names, err := expandDirectories(args)
	if err != nil {
		return err
	}

	files := make([]kong.File, len(names))
	size := 0
	for i, name := range names {
		text, err := im.session.ReadFile(name, manifest.MaxFile)
		if err != nil {
			return err
		}
		files[i] = kong.File{Name: name, Content: text}
		size += len(text)
		if size > maxTotalInputSize {
			return fmt.Errorf("the files exceed %d bytes", maxTotalInputSize)
		}
	}

	switch {
	case slices.ContainsFunc(files, func(f kong.File) bool { return kong.Detect(f.Content) }):
		return im.importKong(cmd, args[0], files)
	case len(files) > 1:
		return errors.New(
			"input error: none of the files has Kong's _format_version; import OpenAPI documents one at a time",
		)
	}

	// Keep the content for importOpenAPI, because standard input cannot be read twice.
	im.session.CachedFiles = map[string][]byte{names[0]: files[0].Content}
	return im.importOpenAPI(cmd, names[0])
}

// expandDirectories replaces each directory in args by the YAML and JSON files below it, as Kong's tool decK does.
func expandDirectories(args []string) (names []string, _ error) {
	for _, arg := range args {
		if info, err := os.Stat(arg); arg == "-" || err != nil || !info.IsDir() {
			names = append(names, arg)
			continue
		}

		found, err := configFilesBelow(arg)
		if err != nil {
			return nil, err
		}
		if len(found) == 0 {
			return nil, fmt.Errorf("%s has no .yaml, .yml or .json files", arg)
		}
		names = append(names, found...)
	}
	return names, nil
}

// configFilesBelow returns the YAML and JSON files in a directory and its subdirectories.
func configFilesBelow(dir string) ([]string, error) {
	var names []string
	// The trailing separator makes WalkDir follow dir if it is a symbolic link.
	err := filepath.WalkDir(dir+string(filepath.Separator), func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		extension := strings.ToLower(filepath.Ext(name))
		if !entry.IsDir() && slices.Contains([]string{".yaml", ".yml", ".json"}, extension) {
			names = append(names, name)
		}
		return nil
	})
	return names, err
}

// importKong converts the files of a Kong configuration, and stores the result or writes it to --dir. source is the
// command's first argument.
func (im *importer) importKong(cmd *cobra.Command, source string, files []kong.File) error {
	s := im.session
	switch {
	case s.Flags.Namespace == session.AllNamespaces:
		return session.ErrAllNamespaces
	case im.service != "":
		return errors.New("--service is only for OpenAPI documents; a Kong file has its own services")
	case im.preflight:
		return errors.New("--preflight is only for OpenAPI documents; the routes of a Kong file have their own methods")
	}
	if err := s.CheckOutputFormat(nil); err != nil { // nil: there is no source code to print
		return err
	}

	options := kong.Options{Namespace: cmp.Or(s.Flags.Namespace, resource.DefaultNamespace), Getenv: s.Getenv}
	options.ForProject = im.project != ""
	if err := newNamespace(options.Namespace).Validate(); err != nil {
		return fmt.Errorf("namespace: %w", err)
	}

	var result *kong.Result
	var err error
	if im.dir != "" {
		result, err = im.writeKong(source, files, options)
	} else {
		result, err = im.storeKong(cmd, source, files, options)
	}

	if err != nil || result.CountUnconverted() == 0 {
		return err
	}
	fmt.Fprintf(s.Stderr, "incomplete: see the warnings marked \"not converted\" (%d)\n", result.CountUnconverted())
	return session.Exit(exitIncomplete, "")
}

// convertKong converts the files and prints the findings as warnings. Findings that differ only in their line number
// share one warning.
func (im *importer) convertKong(files []kong.File, options kong.Options) (*kong.Result, error) {
	result, err := kong.Convert(files, options)
	if err != nil {
		lines := strings.Split(err.Error(), "\n")
		for i := range lines {
			lines[i] = display.SafeLine(lines[i])
		}
		return nil, errors.New(strings.Join(lines, "\n"))
	}

	linesByGroup := map[string][]string{}
	groupKey := func(f *kong.Finding) string { return f.File + ": " + f.String() }
	for _, f := range result.Findings {
		linesByGroup[groupKey(f)] = append(linesByGroup[groupKey(f)], fmt.Sprint(f.Line))
	}

	forFirstOfEachGroup(result.Findings, groupKey, func(f *kong.Finding, _ string) {
		otherLines := linesByGroup[groupKey(f)][1:]
		warning := f.Warning()
		warning.Message = display.SafeLine(warning.Message + alsoAtSuffix(otherLines))
		im.session.Warn(warning)
	})
	return result, nil
}

// alsoAtSuffix returns the end of a warning that also applies to the given lines, or "" if there are none.
func alsoAtSuffix(lines []string) string {
	const maxShown = 10
	if len(lines) == 0 {
		return ""
	}

	more := ""
	if len(lines) > maxShown {
		more = fmt.Sprintf(" and %d more", len(lines)-maxShown)
		lines = lines[:maxShown]
	}
	return " (also at " + strings.Join(lines, ", ") + more + ")"
}

// storeKong converts Kong files, and stores the result. It stores all resources or none: if a route with an access
// check were skipped, a wider route would get its requests.
func (im *importer) storeKong(
	cmd *cobra.Command, source string, files []kong.File, options kong.Options,
) (*kong.Result, error) {
	client, err := im.session.NewClient(cmd.Flags().Changed)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	client = client.WithSource(adminclient.FromImport)

	target, err := readTargetNamespace(cmd.Context(), client, options.Namespace, reimport.Kinds...)
	if err != nil {
		return nil, err
	}

	options.DenyByDefault = target.namespace.DenyByDefault
	options.PreserveHost = target.namespace.PreserveHost == resource.ToggleOn
	options.SetStoredConsumers(reimport.StoredUsernames(target.stored))
	// The converter gets the password hashes that an earlier import has stored, so that it can reuse them.
	for _, holder := range reimport.OfType[resource.PolicyHolder](target.stored) {
		for _, step := range holder.Steps() {
			options.AddPasswordHashes(step.Options)
		}
	}

	result, err := im.convertKong(files, options)
	if err != nil {
		return nil, err
	}
	if len(result.Objects) == 0 && !im.prune {
		return nil, fmt.Errorf("%s has no services, routes or consumers", source)
	}

	// A namespace must not mix the resources of several Kong workspaces.
	for _, obj := range target.stored {
		if err := result.CheckWorkspace(obj); err != nil {
			return nil, fmt.Errorf("%s: %w", source, err)
		}
	}
	if err := target.identifyEarlierImport(reimport.Kong, source, result.Objects); err != nil {
		return nil, err
	}

	im.positions = result.Positions
	im.session.Warn(reimport.CopyStoredSettings(target.stored, result.Objects, result.Usernames)...)
	if im.project != "" {
		reimport.RecordAdopted(result.Objects, result.Adopted)
		return result, im.storeProject(cmd, target, result.Objects)
	}
	return result, im.createKong(cmd, target, result)
}

// createKong creates the converted resources outside any project.
func (im *importer) createKong(cmd *cobra.Command, target *importTarget, result *kong.Result) error {
	if result.SuggestedProject != "" {
		fmt.Fprintf(
			im.session.Stderr,
			"note: to keep teams apart as select_tags does, import with --project %s\n",
			result.SuggestedProject,
		)
	}

	reimport.RecordUsernames(result.Objects, result.Usernames)
	c := creation{importer: im, cmd: cmd, target: target, projectName: cmp.Or(result.SuggestedProject, "kong")}
	objs, err := c.prepare(result.Objects)
	if err != nil {
		return err
	}
	if err := checkKongOperations(cmd.Context(), target.client, putOperations(objs), result); err != nil {
		return err
	}
	if err := c.store(objs); err != nil {
		return err
	}

	if target.namespace.Errors == "" {
		im.suggestJSONErrors(target.namespace.Name)
	}
	return im.reportSkipped()
}

// checkKongOperations has the server plan the operations, and returns its objections with their lines in the Kong
// files.
func checkKongOperations(
	ctx context.Context, client *adminclient.Client, ops []adminclient.Operation, result *kong.Result,
) error {
	if ops == nil {
		return nil
	}

	trial := &plan.Plan{Ops: ops}
	err := trial.FetchEffects(ctx, client)
	if err == nil {
		return nil
	}

	reasonsByIndex := rejectionReasons(err)
	// The server refers to an operation by its index in the request, which is not its index in ops if the operations
	// were sent in several requests.
	if len(reasonsByIndex) == 0 || wasPlannedInParts(trial) {
		return fmt.Errorf("%w; nothing was stored", err)
	}

	var errs []error
	for _, i := range slices.Sorted(maps.Keys(reasonsByIndex)) {
		op := ops[min(i, len(ops)-1)] // the index comes from the server, so keep it in range
		err := errors.New(display.SafeLine(op.Put.Key().String() + ": " + strings.Join(reasonsByIndex[i], "; ")))
		if at, ok := result.Positions[op.Put]; ok {
			err = &manifest.Error{File: at.File, Line: at.Line, Err: err}
		}
		errs = append(errs, err)
	}
	return errors.Join(append(errs, errors.New("nothing was stored"))...)
}

// suggestJSONErrors tells the user how to make a namespace respond with JSON errors, as Kong does.
func (im *importer) suggestJSONErrors(name string) {
	fmt.Fprintf(
		im.session.Stderr, "note: for JSON error responses like Kong's, run: %s namespace set %s errors=json\n",
		im.session.ProgramName, name,
	)
}

// writeKong writes resource files. They do not list the namespace, because applying them would reset its settings.
func (im *importer) writeKong(source string, files []kong.File, options kong.Options) (*kong.Result, error) {
	// readPreviousImport fails if the directory has files that must not be replaced.
	previous, err := im.readPreviousImport(source)
	if err != nil {
		return nil, err
	}

	options.AddPasswordHashes(previous.previousFiles[kong.ResourceFile])
	// The files may be applied to any namespace, so they must also work in one that has both of these settings.
	options.DenyByDefault = true
	options.PreserveHost = true
	result, err := im.convertKong(files, options)
	if err != nil {
		return nil, err
	}
	if len(result.Objects) == 0 && im.project != "" { // applying the files would empty the project
		return nil, fmt.Errorf("%s has no services, routes or consumers", source)
	}

	boundToNamespace := result.Workspace == options.Namespace // the Kong workspace names the namespace
	outputFiles, err := result.Files(im.fileWriter(boundToNamespace))
	if err != nil {
		return nil, err
	}
	if err := im.writeGenerated(previous, outputFiles, len(result.Objects)); err != nil {
		return nil, err
	}

	if options.Namespace == resource.DefaultNamespace && !im.dryRun {
		im.suggestJSONErrors(options.Namespace)
	}
	return result, nil
}
