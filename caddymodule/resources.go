package caddymodule

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/caddyserver/caddy/v2"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/auth/identity"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/revocation"
	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/js/npm"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// readResources reads the resource files. A wildcard without matches is only a warning, since an empty directory may
// be intended.
func (a *App) readResources(bundles *npm.Cache) (manifest.Files, error) {
	patterns, err := expandPlaceholders("resources", a.Resources)
	if err != nil {
		return manifest.Files{}, err
	}

	usesUnsetEnv := false
	reader := manifest.Reader{
		MaxSize:              manifest.MaxExportSize,
		Bundles:              bundles,
		UnrestrictedEnvNames: a.Env,
		EnvFaults:            misreadVariables(),
		AllowSeveralProjects: true,
		NameResources:        true,
		RestoreDroppedMarks:  true,
		LookupEnv: func(name string) (string, bool) {
			value, set := os.LookupEnv(name) //nolint:forbidigo // secrets may refer to environment variables
			usesUnsetEnv = usesUnsetEnv || !set
			return value, set
		},
	}
	files, err := reader.Read(patterns)
	if err != nil && usesUnsetEnv {
		err = fmt.Errorf("%w\n(a reload does not update the environment variables of a running Caddy)", err)
	}
	if err != nil {
		return files, fmt.Errorf("resources: %w", err)
	}

	for _, pattern := range files.UnmatchedPatterns {
		a.logger.Warn("no resource file matches", zap.String("pattern", pattern), ruleField(lint.NoFileMatches))
	}
	for _, skipped := range manifest.UnreadFileWarnings(patterns) {
		a.logger.Warn(skipped.Message, ruleField(skipped.Rule))
	}
	if len(files.SkippedFiles) > 0 {
		a.logger.Info("skipping files that list no resources", zap.Strings("files", files.SkippedFiles))
	}
	return files, nil
}

// provisionResources reads the resource files that this configuration applies.
func (a *App) provisionResources() error {
	a.logMisreadVariables()
	files, err := a.readResources(a.bundles)
	a.fileResources = files.Resources
	a.projectFiles = files.Projects

	a.files = change.Files{
		Projects:              slices.Sorted(maps.Keys(files.Projects)),
		MayBeIncomplete:       files.MayBeIncomplete,
		Defects:               files.Defects,
		RequiredNamespaces:    files.Resources.RequiredNamespaces(), // those that must have the safe defaults
		NamespacesWithEdition: files.Resources.NamespacesWithEdition(),
	}
	if patterns, err := expandPlaceholders("resources", a.Resources); err == nil { // readResources reports the error
		a.files.FindUnread = manifest.UnreadFileFinder(patterns)
	}
	a.logFileWarnings(slices.Concat(files.Warnings, files.Defects))
	return err
}

// digestResources returns a digest of the resource files that match patterns, for App.ResourcesDigest. It returns ""
// if a pattern has a placeholder that this process cannot expand.
func digestResources(patterns []string, bundles *npm.Cache) string {
	patterns, err := expandPlaceholders("resources", patterns)
	if err != nil {
		return ""
	}
	return manifest.Digest(patterns, bundles)
}

// expandPlaceholders replaces placeholders in the values of an option. The error names the option and the first
// placeholder that is unknown or expands to nothing.
func expandPlaceholders(option string, values []string) ([]string, error) {
	const errOnEmpty, errOnUnknown = true, true
	repl := caddy.NewReplacer()
	expanded := make([]string, len(values))
	for i, value := range values {
		var err error
		if expanded[i], err = repl.ReplaceOrErr(value, errOnEmpty, errOnUnknown); err != nil {
			return nil, fmt.Errorf("%s: %w", option, err)
		}
	}
	return expanded, nil
}

// filesTask is the name under which the node's events report on loading the resource files. The task counts as failing
// for as long as Caddy runs without the resources of those files.
const filesTask = "resource files"

// applyResourceFiles applies the resources from the resource files to the store. If the store has no leader or no
// space, the node serves the previously stored resources and retries in the background. A returned error makes Caddy
// reject the configuration.
func (a *App) applyResourceFiles(ctx context.Context) error {
	restoreID := a.lastRestoreID()
	// A start applies only new and edited resources. A reload, which finds the node running, also restores those that
	// were changed in the store.
	mode := change.LoadEdits
	if a.node.Running() {
		mode = change.LoadAndRestore
	}

	// An error that is written to this logger also marks filesTask as failing.
	log := a.node.Events().RecordingLogger(a.logger).With(event.TaskStateField(filesTask))
	err := a.storeResourceFiles(ctx, mode)

	if mode == change.LoadEdits && a.conflictsOnlyWithStore(ctx, err) {
		// Caddy has to start, because only its admin API can remove the conflicting resources.
		log.Error(
			"resource files conflict with stored resources; serving the stored ones until you resolve that and run "+
				"caddy reload --force", zap.Error(err),
		)
		a.storeRevocations(ctx)
		a.finishFileLoad(ctx)
		return nil
	}

	switch {
	case resource.IsTemporary(err): // the load is retried below
		log.Error("resource files are not stored yet", zap.Error(err))
	case err != nil:
		return err
	default:
		a.finishFileLoad(ctx)
		if len(a.fileResources) == 0 && len(a.files.Projects) == 0 {
			return nil
		}
	}

	background, stop := context.WithCancel(a.ctx)
	a.stopBackground = stop
	a.background.Go(func() {
		var followErr error
		if err != nil {
			followErr = a.retryFileLoad(background, mode, restoreID)
		} else {
			followErr = a.maintainLoadRecord(background, restoreID)
		}
		if followErr != nil && background.Err() == nil && !errors.Is(followErr, state.ErrClosed) {
			log.Error("resource files were rejected", zap.Error(followErr))
		}
	})
	return nil
}

// storeRevocations applies only those edits of the resource files that replace or delete keys and tokens. It logs a
// failure, without marking filesTask as failing.
func (a *App) storeRevocations(ctx context.Context) {
	if err := a.storeResourceFiles(ctx, change.LoadRevocationsOnly); err != nil {
		a.node.Events().RecordingLogger(a.logger).Error(
			"keys and tokens that the resource files have replaced are still valid", zap.Error(err),
		)
	}
}

// retryFileLoad completes a load that has failed with a temporary error, and then runs [App.maintainLoadRecord].
func (a *App) retryFileLoad(ctx context.Context, mode change.LoadMode, seenRestoreID string) error {
	err := a.storeFilesWithRetries(ctx, mode)
	a.finishFileLoad(ctx)
	if err != nil {
		return err
	}
	return a.maintainLoadRecord(ctx, seenRestoreID)
}

// conflictsOnlyWithStore reports whether err rejects resource files that an empty store would accept.
func (a *App) conflictsOnlyWithStore(ctx context.Context, err error) bool {
	conflicts := []resource.Code{resource.Conflict, resource.InUse, resource.ValidationFailed}
	if !slices.Contains(conflicts, resource.CodeOf(err)) {
		return false
	}
	// To an empty store, the defects of unchanged resources would be new.
	ctx = change.WithDefectsAccepted(ctx)
	// ImpliedNamespaces returns the namespaces that the files use, but do not list.
	_, err = a.planOffline(ctx, changesTo(append(a.fileResources.ImpliedNamespaces(), a.fileResources...)))
	return err == nil
}

// retryPause is how long to wait before the resource files are tried again.
const retryPause = 2 * time.Second

// storeFilesWithRetries calls [App.storeResourceFiles] until it succeeds, it fails with a permanent error, or ctx is
// done.
func (a *App) storeFilesWithRetries(ctx context.Context, mode change.LoadMode) error {
	pause := time.NewTicker(retryPause)
	defer pause.Stop()
	for {
		if err := a.storeResourceFiles(ctx, mode); !resource.IsTemporary(err) {
			return err
		}
		a.releaseRequestsIfRoutable() // a new node may have received its cluster's routes by now

		select {
		case <-pause.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// maintainLoadRecord keeps the load record up to date until ctx ends. That record tells the next start which versions
// of the resource files were already applied. It has to be written again after a restore, which replaces the data keys
// that encrypt it. seenRestoreID is the ID of the last restore that the caller saw.
func (a *App) maintainLoadRecord(ctx context.Context, seenRestoreID string) error {
	if len(a.fileResources) == 0 {
		return nil
	}

	db := a.node.Store.DB()
	changes := db.Subscribe(db.AppliedIndex())
	for {
		if latestRestoreID := a.lastRestoreID(); latestRestoreID != seenRestoreID {
			seenRestoreID = latestRestoreID
			if err := a.storeFilesWithRetries(ctx, change.LoadRecordOnly); err != nil {
				return err
			}
		}

		if err := awaitSettingChange(ctx, changes); err != nil {
			return err
		}
	}
}

// awaitSettingChange returns when a cluster-wide setting, such as the last restore, may have changed.
func awaitSettingChange(ctx context.Context, sub *state.Subscription) error {
	isSetting := func(key resource.Key) bool { return key.Kind == state.Setting }
	changesSetting := func(c state.Change) bool { return slices.ContainsFunc(c.Keys, isSetting) }
	for {
		changes, missed, err := sub.Next(ctx)
		if err != nil || missed || slices.ContainsFunc(changes, changesSetting) {
			return err
		}
	}
}

// lastRestoreID returns the ID of the last restore from a backup, or "" if there was none or the store is not open.
func (a *App) lastRestoreID() string {
	db := a.node.Store.DB()
	if db == nil {
		return ""
	}
	last, _, _ := db.LastRestore() // storeResourceFiles reports read errors
	return last.ID
}

// storeResourceFiles applies the resource files to the store, and logs the warnings and any resources that were
// skipped.
func (a *App) storeResourceFiles(ctx context.Context, mode change.LoadMode) error {
	files := a.files
	if mode == change.LoadEdits {
		// A condition that has got its "!" back differs from the stored one, although its file may be unchanged. It
		// means what its author has written, so a start stores it.
		files.Defects = slices.DeleteFunc(slices.Clone(files.Defects), manifest.IsRestoredMark)
	}
	files.Listed = withFileNames(a.fileResources)
	for i := range files.Listed {
		files.Listed[i].MustRevalidate = a.mustRevalidate
	}

	writer := a.Writer()
	writer.ModuleCache = a.moduleHashes
	nodeID := a.node.Store.Status().ID
	loaded, err := writer.LoadFiles(state.WithOrigin(ctx, state.Origin{Source: "file"}), nodeID, files, mode)
	if !resource.IsTemporary(err) {
		a.logSkipped(loaded.Skipped)
	}
	if err != nil {
		return a.locateError(err)
	}
	if len(loaded.Revoked) > 0 {
		a.logger.Info(revocation.Describe(loaded.Revoked))
	}

	// RecordResult with a nil error marks filesTask as working, and returns true if the task had been failing.
	applied := mode == change.LoadEdits || mode == change.LoadAndRestore
	if applied && a.node.Events().RecordResult(event.Subject{Task: filesTask}, nil, nil) {
		a.logger.Info("resource files are stored now")
	}

	a.recordKeptData(loaded.Warnings)
	a.logLoadWarnings(loaded.Warnings)
	return nil
}

// recordKeptData records an event for each document, key or edition that a load has kept, although its files say
// otherwise.
func (a *App) recordKeptData(warnings lint.Findings) {
	for _, f := range warnings {
		isData := f.Resource.Kind == "document" || f.Resource.Kind == "key"
		if f.Rule == lint.FileEditSkipped && (isData || f.Field == "edition") {
			subject := event.Subject{Namespace: f.Resource.Namespace, Task: filesTask}
			a.node.Events().Add(time.Now(), event.Warning, subject, f.Message)
		}
	}
}

// logLoadWarnings logs the warnings of a load, and may overwrite that slice. A load checks only what has changed, but a
// credential that could be guessed deserves a warning every time, so all resources are checked for that rule.
func (a *App) logLoadWarnings(warnings lint.Findings) {
	warnings = slices.DeleteFunc(warnings, func(f lint.Finding) bool { return f.Rule == lint.GuessableCredential })
	for _, r := range a.fileResources {
		warnings = append(warnings, lint.GuessableCredentialFindings(r.Object)...)
	}
	a.logFileWarnings(warnings)
}

// withFileNames pairs each resource with the name of its file.
func withFileNames(resources manifest.Resources) []change.Listed {
	listed := make([]change.Listed, len(resources))
	for i, res := range resources {
		file := res.Place[:max(strings.LastIndexByte(res.Place, ':'), 0)] // Place is file:line
		listed[i] = change.Listed{Object: res.Object, File: file, OmitsEdition: res.OmitsEdition}
	}
	return listed
}

// rereadResourceFiles rereads the resource files without applying them. It returns this node's ID and the files'
// resources.
func (a *App) rereadResourceFiles() (node string, listed []change.Listed, err error) {
	files, err := a.readResources(a.bundles.NextGeneration())
	return a.node.Store.Status().ID, withFileNames(files.Resources), err
}

// logSkipped warns, once per file, about resources that were not applied because their stored versions were changed or
// deleted after the file was last applied. Each warning includes a command that applies them anyway.
func (a *App) logSkipped(skipped []change.Listed) {
	byFile := map[string][]string{}
	projectOf := map[string]string{}
	for _, l := range skipped {
		projectOf[l.File] = l.Object.Metadata().Project
		byFile[l.File] = append(byFile[l.File], l.Object.Key().String())
	}

	for _, file := range slices.Sorted(maps.Keys(byFile)) {
		a.logger.Warn(
			"skipping resources that were changed or deleted after this version of them was applied; to apply them, edit them in the file or run the command",
			zap.String("file", file),
			zap.Strings("resources", byFile[file]),
			zap.String("command", a.applyCommand(file, projectOf[file])),
			ruleField(lint.FileEditSkipped),
		)
	}
}

// applyCommand returns a command line that applies a resource file, together with the other files of its project.
func (a *App) applyCommand(file, project string) string {
	files := []string{file}
	if len(a.projectFiles) == 1 { // all files are needed, since another one may declare the project
		files = a.Resources
	} else if ofProject := a.projectFiles[project]; ofProject != nil { // apply takes one project at a time
		files = ofProject
	}

	command := "dgate-cli apply -f " + strings.Join(files, " -f ")
	if len(a.Env) > 0 {
		command += " --env " + strings.Join(a.Env, ",")
	}
	return command
}

// logFileWarnings logs warnings and defects of the resource files, with their positions.
func (a *App) logFileWarnings(warnings lint.Findings) {
	places := a.fileResources.Places()
	defects, warnings := warnings.SplitDefects()
	for _, defect := range defects {
		a.logger.Error("resource file needs a correction", zap.String("problem", places.WithPlace(defect).Message))
	}
	for _, warning := range warnings {
		a.logger.Warn(
			"resource file",
			zap.String("warning", places.WithPlace(warning).Message),
			ruleField(warning.Rule),
		)
	}
}

// ruleField names the rule of a logged warning.
func ruleField(rule lint.Rule) zap.Field { return zap.String("rule", string(rule)) }

// changesTo returns the changes that store the resources.
func changesTo(resources manifest.Resources) []change.Change {
	changes := make([]change.Change, len(resources))
	for i, res := range resources {
		changes[i] = change.Change{Object: res.Object}
	}
	return changes
}

// locateError annotates err with the file and line of each resource that it rejects.
func (a *App) locateError(err error) error {
	return fmt.Errorf("resources: %w", a.fileResources.AddPlacesTo(err))
}

// AwaitResources waits briefly for this node to receive and compile its cluster's resources. It returns an error if
// they are still missing, in which case handlers respond with 503.
func (a *App) AwaitResources(ctx context.Context) error {
	if a.node.Serving() {
		return nil
	}
	if _, err := a.node.Opened(ctx); err != nil {
		return err
	}
	return a.node.CheckServing(ctx)
}

// servingConsumers looks up API keys only once the node has its cluster's resources. Before that, valid keys would be
// rejected as unknown.
type servingConsumers struct{ app *App }

// Consumer implements [policy.Consumers].
func (c servingConsumers) Consumer(ctx context.Context, namespace, key string) (*identity.Consumer, error) {
	if err := c.app.AwaitResources(ctx); err != nil {
		return nil, err
	}
	return c.app.node.Data.Consumer(ctx, namespace, key)
}
