package plan

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// planRemovals returns the operations that delete what the files no longer list, and warns about what stays. It returns
// none unless prune is true.
func planRemovals(
	ctx context.Context,
	s *session.Session,
	client *adminclient.Client,
	files manifest.Files,
	requirements []requiredNamespace,
	prune bool,
) ([]adminclient.Operation, error) {
	listed, inScope := listedKeysAndScopes(files)
	// A namespace that the project used to list, and now only requires, must not be pruned.
	for _, r := range requirements {
		if r.stored != nil && r.RequiredBy(r.stored.Project) {
			listed[r.Key()] = true
		}
	}

	selectedNamespace := s.Flags.Namespace
	if prune {
		if err := checkPrunable(files, inScope, selectedNamespace); err != nil {
			return nil, err
		}
	}

	status := s.StatusLine()
	status.Set("listing stored resources")
	var ops []adminclient.Operation
	var warnings lint.Findings
	var err error
	if files.Project != "" {
		ops, warnings, err = pruneProject(ctx, client, files.Project, listed, inScope, prune)
	} else if prune {
		inScope.add(selectedNamespace, "") // the namespace of -n is pruned even if nothing is listed in it
		ops, warnings, err = pruneWithoutProject(ctx, s, client, files, listed, inScope)
	}
	status.Clear()
	s.Warn(warnings...)
	return ops, err
}

// checkPrunable returns an error if --prune could delete resources by accident: if the files list only other namespaces
// than the one that -n selects, or if some of a project's files may be missing.
func checkPrunable(files manifest.Files, inScope scopes, selectedNamespace string) error {
	if selectedNamespace != "" && len(inScope) > 0 && inScope[selectedNamespace] == nil {
		return fmt.Errorf(
			"--prune -n %s: the files list nothing in %[1]s, only in %s, so nothing was changed; "+
				"-n applies to resources without a namespace: remove theirs from the files, or omit -n",
			selectedNamespace, display.JoinFirstFew(slices.Sorted(maps.Keys(inScope))),
		)
	}
	if files.Project != "" && files.MayBeIncomplete {
		return errors.New("--prune: one of the directories has no resource files, so nothing was changed")
	}
	return nil
}

// checkNoneMoved returns an error if removals delete a resource that an unread file lists, as after a move into a
// subdirectory.
func (in *Input) checkNoneMoved(s *session.Session, removals []adminclient.Operation) error {
	isAccepted := s.Flags.WarningOptions.Accepts(lint.Finding{Rule: lint.SkippedFile})
	if in.findUnread == nil || in.StopsAtWarnings || isAccepted {
		return nil
	}

	for _, op := range removals {
		key := op.Delete
		if op.Put != nil { // the reset of the namespace default
			key = op.Put.Key()
		}
		if file := in.findUnread(key); file != "" {
			return fmt.Errorf(
				"--prune would delete %s, which the unread file %s lists, so nothing was changed; "+
					"pass that file or its directory with -f, or delete the resource with --accept %s",
				key, file, lint.SkippedFile,
			)
		}
	}
	return nil
}

// listedKeysAndScopes returns the keys of the files' resources, and the namespaces and collections that they are in.
func listedKeysAndScopes(files manifest.Files) (map[resource.Key]bool, scopes) {
	listed := map[resource.Key]bool{}
	inScope := scopes{}
	for _, r := range files.Resources {
		key := r.Key()
		listed[key] = true
		if key.Kind == "namespace" {
			inScope.add(key.Name, "")
		} else {
			inScope.add(key.Namespace, key.Fields()["collection"])
		}
	}
	return listed, inScope
}

// leftOutOfProjectWarnings warns about resources that the files may have listed before they declared their project. For
// example, a key that is removed in the commit that adds the declaration never becomes a member, so --prune never
// deletes it.
func (p *Plan) leftOutOfProjectWarnings(
	ctx context.Context, client *adminclient.Client,
) (warnings lint.Findings, _ error) {
	getsFirstProject := func(d resource.Difference) bool { return d.Field == "project" && string(d.Old) == `""` }
	adopted := func(e adminapi.Effect) bool { return slices.ContainsFunc(e.Fields, getsFirstProject) }
	if !slices.ContainsFunc(p.Effects.PerOperation, adopted) {
		return nil, nil
	}

	listed, inScope := listedKeysAndScopes(p.Files)
	// The empty project selects the resources that came from files without a project.
	stored, err := client.FetchUnlistedMembers(ctx, "", maps.Keys(listed))
	if err != nil {
		return nil, err
	}

	for _, effect := range stored.PerOperation {
		key, _ := effect.ResourceKey()
		if key.Kind == "token" || (inScope[key.Namespace] != nil && key.Kind != "document") {
			warnings = append(warnings, lint.StillInEffect.At(
				key, "", "%s came from a file, but is not listed, so the project neither adopts nor deletes it", key,
			))
		}
	}
	return warnings.LimitPerRule(), nil
}

// pruneProject asks the server which members of a project the files no longer list. With prune, it returns the
// operations that remove them. Without, it only warns about them.
func pruneProject(
	ctx context.Context, client *adminclient.Client, project string, listed map[resource.Key]bool, inScope scopes,
	prune bool,
) (ops []adminclient.Operation, warnings lint.Findings, err error) {
	members, err := client.FetchUnlistedMembers(ctx, project, maps.Keys(listed))
	if err != nil {
		return nil, nil, err
	}

	for _, member := range members.PerOperation {
		key, isKnownKind := member.ResourceKey()
		if !isKnownKind {
			return nil, nil, fmt.Errorf(
				"the project has a %s, which needs a newer dgate-cli", display.SafeLine(member.Kind),
			)
		}
		if !prune {
			warnings = append(
				warnings, lint.StillInEffect.At(key, "", "%s is no longer listed; --prune deletes it", key),
			)
			continue
		}

		op := adminclient.Operation{Delete: key, Version: &member.Version}
		// The server plans a change instead of a deletion for the default namespace, which can only be reset.
		if member.Action == adminapi.Changed {
			op = adminclient.Operation{Put: resource.InitialNamespace(), Adopt: true, Version: &member.Version}
		}
		ops = append(ops, op)
		if key.Namespace != "" && inScope[key.Namespace] == nil {
			warnings = append(warnings, lint.NamespaceVacated.At(
				resource.Key{Kind: "namespace", Name: key.Namespace}, "",
				"the files list nothing in the namespace %s, so all that project %s has there is deleted",
				key.Namespace, project,
			))
		}
	}
	return ops, slices.Concat(members.Warnings, warnings.Unique().LimitPerRule()), nil
}
