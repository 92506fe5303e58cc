package plan

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/change/divide"
	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// pruneWithoutProject returns the deletions of --prune for files that declare no project, in reverse dependency order:
// the unlisted resources in the namespaces of inScope that have no project, and came from files according to the
// server's history. It adds to listed.
func pruneWithoutProject(
	ctx context.Context, s *session.Session, client *adminclient.Client, files manifest.Files,
	listed map[resource.Key]bool, inScope scopes,
) (ops []adminclient.Operation, warnings lint.Findings, err error) {
	if len(inScope) == 0 {
		return nil, lint.Findings{lint.NothingPruned.New(
			"--prune deletes nothing: the files list no namespaced resource; select a namespace with -n",
		)}, nil
	}
	if err := addDependencies(ctx, client, files, listed); err != nil {
		return nil, nil, err
	}

	// The empty project selects the resources that came from files without a project.
	stored, err := client.FetchUnlistedMembers(ctx, "", maps.Keys(listed))
	if err != nil {
		return nil, nil, err
	}
	isOutOfScope := func(f lint.Finding) bool { return inScope[f.Resource.Namespace] == nil }
	warnings = slices.DeleteFunc(stored.Warnings, isOutOfScope)

	versions := map[resource.Key]uint64{}
	for _, effect := range stored.PerOperation {
		if key, isKnownKind := effect.ResourceKey(); isKnownKind {
			versions[key] = effect.Version
		}
	}

	// No reference shows which secrets a module reads, and they are often kept in a file of their own.
	mayReadSecrets := files.ListedKinds["module"] && !files.ListedKinds["secret"]
	for _, key := range slices.SortedFunc(maps.Keys(versions), dependentsFirst) {
		switch {
		case key.Kind == "token" && files.ListedKinds[key.Kind]:
			warnings = append(warnings, lint.StillInEffect.At(
				key, "", "%s came from a file, and stays because only a project prunes tokens", key,
			))
		case key.Kind == "secret" && inScope[key.Namespace] != nil && mayReadSecrets:
			warnings = append(warnings, lint.StillInEffect.At(
				key, "", "%s came from a file, and stays because a module may read it; secrets: [] prunes it", key,
			))
		case isPruned(key, inScope, versions):
			ops = append(ops, adminclient.Operation{Delete: key, Version: new(versions[key])})
		}
	}

	isExplained := func(key resource.Key) bool {
		_, isFromFile := versions[key]
		isAbout := func(f lint.Finding) bool { return resource.Key(f.Resource) == key }
		return listed[key] || isFromFile || slices.ContainsFunc(warnings, isAbout)
	}
	return ops, warnings.LimitPerRule(), noteUnpruned(ctx, s, client, files, inScope, isExplained)
}

// addDependencies adds to listed what the files use, if they have no list of its kind. Other files provide that.
func addDependencies(
	ctx context.Context, client *adminclient.Client, files manifest.Files, listed map[resource.Key]bool,
) error {
	var needed []resource.Key
	for _, r := range files.Resources {
		needed = append(needed, divide.NeededKeys(r.Object)...)
	}

	// needed grows during the loop, because the steps of a service use modules and secrets.
	for i := 0; i < len(needed); i++ {
		key := needed[i]
		if listed[key] || files.ListedKinds[key.Kind] {
			continue
		}
		listed[key] = true
		if key.Kind != "service" {
			continue
		}

		data, err := client.Get(ctx, key)
		if resource.CodeOf(err) == resource.NotFound {
			continue // the plan reports that
		}
		if err != nil {
			return err
		}
		service, err := resource.DecodeStored(resource.MustKind(key.Kind), data)
		if err != nil {
			return err
		}
		needed = append(needed, divide.NeededKeys(service)...)
	}
	return nil
}

func dependentsFirst(a, b resource.Key) int {
	kinds := resource.KindNames()
	return cmp.Or(
		cmp.Compare(slices.Index(kinds, b.Kind), slices.Index(kinds, a.Kind)),
		cmp.Compare(a.Namespace, b.Namespace),
		cmp.Compare(a.Name, b.Name),
	)
}

// isPruned reports whether --prune covers key, which is one of the unlisted resources that came from files.
func isPruned(key resource.Key, inScope scopes, unlisted map[resource.Key]uint64) bool {
	collections := inScope[key.Namespace]
	if collections == nil || key.Kind != "document" {
		return collections != nil
	}

	// Files often leave all documents out on purpose, as export does.
	name := key.Fields()["collection"]
	_, losesCollection := unlisted[resource.Key{Kind: "collection", Namespace: key.Namespace, Name: name}]
	return collections[name] || losesCollection
}

// noteUnpruned names the unlisted resources of the listed kinds that stay without a warning. Some may come from files
// that were applied before the history begins.
func noteUnpruned(
	ctx context.Context, s *session.Session, client *adminclient.Client, files manifest.Files, inScope scopes,
	isExplained func(resource.Key) bool,
) error {
	var names []string
	for _, kind := range resource.AllKinds {
		if !files.ListedKinds[kind.Name] || kind.Scope == resource.InCollection {
			continue
		}
		keys, err := inScope.listUnowned(ctx, client, kind)
		if err != nil {
			return err
		}
		for _, key := range slices.DeleteFunc(keys, isExplained) {
			names = append(names, display.SafeLine(key.String()))
		}
	}

	if len(names) > 0 {
		s.StatusLine().Clear()
		fmt.Fprintln(
			s.Stderr, "note: not pruned, because the history does not show that they came from files:",
			display.JoinFirstFew(names),
		)
	}
	return nil
}
