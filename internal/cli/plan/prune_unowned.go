package plan

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// Without a project, only the history shows that a resource came from a file, and it does not show from which. A team
// may apply one file for each kind, so --prune leaves the kinds alone that the files have no list of.

// pruneWithoutProject returns the deletions of --prune for files that declare no project, in reverse dependency order:
// the unlisted resources that came from files, of the kinds that the files list, in the namespaces of inScope. It fails
// if it cannot tell whether a key or an old resource was removed from the files.
func pruneWithoutProject(
	ctx context.Context, s *session.Session, client *adminclient.Client, files manifest.Files,
	listed map[resource.Key]bool, inScope scopes,
) (ops []adminclient.Operation, warnings lint.Findings, err error) {
	if len(inScope) == 0 {
		return nil, lint.Findings{lint.NothingPruned.New(
			"--prune deletes nothing: the files list no namespaced resource; select a namespace with -n",
		)}, nil
	}

	// The empty project selects the resources that came from files without a project.
	stored, err := client.FetchUnlistedMembers(ctx, "", maps.Keys(listed))
	if err != nil {
		return nil, nil, err
	}
	warnings = slices.DeleteFunc(stored.Warnings, func(f lint.Finding) bool {
		return inScope[f.Resource.Namespace] == nil || !files.ListedKinds[f.Resource.Kind]
	})

	versions := map[resource.Key]uint64{}
	for _, effect := range stored.PerOperation {
		if key, isKnownKind := effect.ResourceKey(); isKnownKind {
			versions[key] = effect.Version
		}
	}

	var doubtfulKeys []resource.Key
	for _, key := range slices.SortedFunc(maps.Keys(versions), dependentsFirst) {
		deletion := adminclient.Operation{Delete: key, Version: new(versions[key])}
		switch {
		case key.Kind == "token" && files.ListedKinds[key.Kind]:
			warnings = append(warnings, lint.StillInEffect.At(
				key, "", "%s came from a file, and stays because only a project prunes tokens", key,
			))
		case inScope[key.Namespace] == nil:
			// It is in another namespace.
		case key.Kind == "document":
			// Files often leave all documents out on purpose, as export does.
			collection := resource.Key{Kind: "collection", Namespace: key.Namespace, Name: key.Fields()["collection"]}
			_, isUnlisted := versions[collection]
			if inScope[key.Namespace][collection.Name] || (isUnlisted && files.ListedKinds["collection"]) {
				ops = append(ops, deletion)
			}
		case files.ListedKinds[key.Kind]:
			ops = append(ops, deletion)
		case key.Kind == "key":
			doubtfulKeys = append(doubtfulKeys, key)
		default:
			warnings = append(warnings, lint.StillInEffect.At(
				key, "", "%s came from a file, and stays because these files have no list of its kind", key,
			))
		}
	}
	if names := namesNotAccepted(s, doubtfulKeys); names != "" {
		return nil, nil, fmt.Errorf(
			"--prune changed nothing, because these files have no list of keys, and a file has stored %s; "+
				"to revoke that, add keys: [] to them; if another file lists it, pass --accept %s",
			names, lint.StillInEffect,
		)
	}

	others, err := inScope.listUnowned(ctx, client, files.ListedKinds)
	if err != nil {
		return nil, nil, err
	}
	maps.DeleteFunc(others, func(key resource.Key, _ time.Time) bool {
		_, isFromFile := versions[key]
		isAbout := func(f lint.Finding) bool { return resource.Key(f.Resource) == key }
		return listed[key] || isFromFile || slices.ContainsFunc(warnings, isAbout)
	})
	return ops, warnings.LimitPerRule(), reportUnpruned(s, others, stored.HistoryStart)
}

func dependentsFirst(a, b resource.Key) int {
	kinds := resource.KindNames()
	return cmp.Or(
		cmp.Compare(slices.Index(kinds, b.Kind), slices.Index(kinds, a.Kind)),
		cmp.Compare(a.Namespace, b.Namespace),
		cmp.Compare(a.Name, b.Name),
	)
}

// reportUnpruned names the unlisted resources that no file has stored according to the history, given their creation
// times. It fails for those that are older than the history, because they may have been removed from the files.
func reportUnpruned(s *session.Session, createdAt map[resource.Key]time.Time, historyStart time.Time) error {
	var old, recent []resource.Key
	for _, key := range slices.SortedFunc(maps.Keys(createdAt), dependentsFirst) {
		if historyStart.IsZero() || createdAt[key].Before(historyStart) {
			old = append(old, key)
		} else {
			recent = append(recent, key)
		}
	}

	if names := namesNotAccepted(s, old); names != "" {
		return fmt.Errorf(
			"--prune changed nothing, because the history is too short to show whether a file has stored %s; "+
				"delete that with a command, or keep it with --accept %s; files with a project need neither",
			names, lint.StillInEffect,
		)
	}
	if names := namesNotAccepted(s, recent); names != "" {
		s.StatusLine().Clear()
		fmt.Fprintln(s.Stderr, "note: not pruned, because no file has stored it:", names)
	}
	return nil
}

// namesNotAccepted names the first few of keys that the user has not allowed to stay in effect. It returns "" if there
// are none.
func namesNotAccepted(s *session.Session, keys []resource.Key) string {
	var names []string
	for _, key := range keys {
		if !s.Flags.WarningOptions.Accepts(lint.StillInEffect.At(key, "", "%s stays", key)) {
			names = append(names, display.SafeLine(key.String()))
		}
	}
	return display.JoinFirstFew(names)
}
