package command

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/adminapi/dgateapp"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/lib/text/codeframe"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// apply syncs the gateway with the files. It prints the warnings, and then the changes or the errors. After the
// first success, it suggests a URL.
func (d *dev) apply(ctx context.Context) {
	began := time.Now()
	files, results, changes, err := d.syncStore(ctx)
	if ctx.Err() != nil {
		return
	}
	results.Warnings = append(results.Warnings, manifest.UnreadFileWarnings([]string{d.dir})...)
	adaptClientCertificateAdvice(results.Warnings)

	d.screen.mu.Lock()
	if files.Resources != nil {
		d.screen.resources = files.Resources
	}
	for _, f := range findingsOf(files.Resources, slices.Concat(files.Warnings, results.Warnings), err) {
		f.writeWithExcerpt(d.screen.out, d.screen.style)
	}

	if err == nil {
		d.printChanges(changes, results, began)
	} else if d.hasApplied {
		d.printInColor(codeframe.Gray, "still serving the last working version")
	} else if hint := d.vars.environment.Hint(d.vars.allowed); hint != "" {
		d.printInColor(codeframe.Gray, hint)
	}
	d.screen.mu.Unlock()

	if err == nil && !d.hasApplied {
		d.hasApplied = true
		d.suggestURL(ctx, files.Resources)
	}
}

// adaptClientCertificateAdvice replaces the advice to edit a Caddyfile, which the development server does not have.
func adaptClientCertificateAdvice(warnings lint.Findings) {
	for i, f := range warnings {
		if f.Rule == lint.ClientCertificatesOff {
			warnings[i].Message = "domain " + f.Resource.Name + " has clientCA, but dev serves only plain HTTP, " +
				"where a required certificate means 403: try its routes with clientCertificate in caddy dgate test"
		}
	}
}

// printChanges lists the changes that had an effect, followed by a summary. The first apply lists all of them.
// results.Each has one result for each of changes. The caller must hold d.screen.mu.
func (d *dev) printChanges(changes []change.Change, results change.Results, began time.Time) {
	isFirstApply := !d.hasApplied
	summary := "no changes to apply"
	for i, result := range results.Each {
		if result.Changed || isFirstApply {
			d.printInColor(codeframe.Green, formatChange(changes[i], result.Created || isFirstApply))
			summary = fmt.Sprintf("applied in %d ms", time.Since(began).Milliseconds())
		}
	}
	d.printInColor(codeframe.Gray, summary)
}

// printInColor prints a line. The caller must hold d.screen.mu.
func (d *dev) printInColor(color, line string) {
	fmt.Fprintln(d.screen.out, d.screen.style.Paint(color, line))
}

// syncStore atomically applies the differences between the files and the store. It returns the files as far as they
// could be read, and the changes that it submitted, with their results.
func (d *dev) syncStore(
	ctx context.Context,
) (files manifest.Files, results change.Results, changes []change.Change, err error) {
	reader := d.vars.newReader()
	reader.OnDependency = d.imported.Add
	if files, err = reader.Read([]string{d.dir}); err != nil {
		return files, results, nil, err
	}

	app, err := caddy.ActiveContext().App("dgate")
	if err != nil {
		return files, results, nil, err
	}
	db, err := app.(dgateapp.StoreHolder).State(ctx)
	if err != nil {
		return files, results, nil, err
	}

	changes, diffWarnings, err := changesToMatchFiles(db, files)
	if err != nil || len(changes) == 0 {
		return files, change.Results{Warnings: diffWarnings}, nil, err
	}

	writer := app.(dgateapp.StoreHolder).Writer()
	ctx = change.WithFileDefects(ctx, files.Defects)
	ctx = change.WithConflictsSkipped(ctx)
	results, err = writer.Apply(state.WithOrigin(ctx, state.Origin{Source: "file"}), changes...)
	results.Warnings = append(results.Warnings, diffWarnings...)
	return files, results, changes, files.Resources.AddPlacesTo(err)
}

// changesToMatchFiles returns the changes that make the store match the files, and warnings about those changes and
// about unlisted resources that are kept.
func changesToMatchFiles(
	db *state.DB,
	files manifest.Files,
) (changes []change.Change, warnings lint.Findings, err error) {
	listed := map[resource.Key]bool{}
	for _, r := range files.Resources {
		listed[r.Key()] = true
		// Adopt takes the resource over from any other project. The store serves only this directory, so another
		// project in the store can only be an earlier name of the directory's project.
		changes = append(changes, change.Change{Object: r.Object, Adopt: true})
	}

	// The files require these namespaces to have the safe defaults, even without listing them, so they are never
	// removed.
	required := files.Resources.RequiredNamespaces()
	var removals []change.Change
	var keptWarnings lint.Findings
	if files.Project != "" {
		removals, keptWarnings, err = change.UnlistedRemovals(db, []string{files.Project}, listed, required.Has)
	} else {
		removals, err = unlistedRoutingRemovals(db, listed)
		removals = slices.DeleteFunc(removals, func(c change.Change) bool { return required.Has(c.TargetKey()) })
	}
	if err != nil {
		return nil, nil, err
	}

	changes, requiredWarnings, err := change.WithRequiredNamespaces(db, required, append(changes, removals...))
	if err != nil {
		return nil, nil, err
	}
	renameWarnings, err := projectRenameWarnings(db, files.Project, listed)
	allWarnings := slices.Concat(keptWarnings, requiredWarnings, renameWarnings)
	return changes, allWarnings.LimitPerRule(), err
}

// projectRenameWarnings warns about the resources that renaming a project leaves behind. A project counts as a former
// name if the files list one of its resources. Each of its resources that the files do not list gets a warning.
func projectRenameWarnings(
	db *state.DB,
	project string,
	listed map[resource.Key]bool,
) (warnings lint.Findings, err error) {
	var formerProjects []string
	unlistedByProject := map[string][]resource.Key{}
	err = change.EachProjectMember(db, func(owner string, rec state.Record) {
		if !listed[rec.Key] {
			unlistedByProject[owner] = append(unlistedByProject[owner], rec.Key)
		} else if owner != project && !slices.Contains(formerProjects, owner) {
			formerProjects = append(formerProjects, owner)
		}
	})

	for _, owner := range formerProjects {
		for _, key := range unlistedByProject[owner] {
			warnings = append(warnings, lint.LeftInProject.At(
				key, "", "%s is not listed, and stays in project %s", key, owner,
			))
		}
	}
	return warnings, err
}

// unlistedRoutingRemovals is for files without a project. It returns the deletions of the unlisted resources that
// affect routing and belong to no project. An unlisted namespace is kept, because it may hold documents or secrets, but
// its routing options are reset.
func unlistedRoutingRemovals(db *state.DB, listed map[resource.Key]bool) (changes []change.Change, err error) {
	err = db.View(func(r *state.Reader) error {
		for _, kind := range slices.Backward(resource.AllKinds) { // dependents first
			if !kind.AffectsRouting {
				continue
			}
			removals, err := unlistedRemovalsOfKind(r, kind, listed)
			changes = append(changes, removals...)
			if err != nil {
				return err
			}
		}
		return nil
	})
	return changes, err
}

// unlistedRemovalsOfKind is [unlistedRoutingRemovals] for the resources of one kind.
func unlistedRemovalsOfKind(
	r *state.Reader,
	kind *resource.Kind,
	listed map[resource.Key]bool,
) ([]change.Change, error) {
	var changes []change.Change
	for record, err := range r.List(kind.Name, "") {
		if err != nil {
			return changes, err
		}
		if listed[record.Key] || resource.ProjectOf(record.Data) != "" {
			continue
		}
		if kind.Scope != resource.Global {
			changes = append(changes, change.Change{Key: record.Key}) // a deletion
			continue
		}

		// Of the global resources, only namespaces are changed: they keep just their name and tags.
		obj, err := record.Object()
		if err != nil {
			return changes, err
		}
		if ns, ok := obj.(*resource.Namespace); ok && affectsRequests(ns) {
			changes = append(changes, change.Change{Object: &resource.Namespace{Name: ns.Name, Tags: ns.Tags}})
		}
	}
	return changes, nil
}

// affectsRequests reports whether a namespace has options that affect how its requests are handled.
func affectsRequests(ns *resource.Namespace) bool {
	guards := len(ns.Use) > 0 || ns.DenyByDefault
	return guards || ns.Errors != "" || ns.PreserveHost != resource.ToggleUnset
}

// formatChange formats a change for display, with "-" for a deletion, "~" for an update and "+" for a creation.
func formatChange(c change.Change, created bool) string {
	key := c.TargetKey()
	text := key.Kind + " " + key.Name
	if key.Namespace != "" && key.Namespace != resource.DefaultNamespace {
		text = key.Kind + " " + key.Namespace + "/" + key.Name
	}

	switch {
	case c.Object == nil:
		return "- " + text
	case !created:
		return "~ " + text
	}

	if route, ok := c.Object.(*resource.Route); ok {
		text += "  " + strings.Join(route.Methods, ",") + " " + strings.Join(route.Paths, " ")
		if route.Hosts != nil {
			text += " on " + strings.Join(route.Hosts, ",")
		}
	}
	return "+ " + text
}
