package adminext

import (
	"maps"
	"net/http"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/batch"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// projectSummary describes those members of a project that the caller may see. Members are the resources that the
// project owns.
type projectSummary struct {
	Name       string   `json:"name"`
	Namespaces []string `json:"namespaces"`
	Members    int      `json:"members"`
}

// listProjects responds with the projects that the caller may see, optionally only those with members in one namespace.
func listProjects(c *call) (*reply, error) {
	onlyNamespace := c.r.URL.Query().Get("namespace")
	if onlyNamespace == allNamespaces {
		onlyNamespace = ""
	}
	if onlyNamespace != "" {
		if err := c.rights.checkNamespace(onlyNamespace); err != nil {
			return nil, err
		}
	}
	return okReply(c.summarizeProjects(onlyNamespace))
}

// summarizeProjects derives the projects, sorted by name, from their members, because nothing else is stored about
// them. It counts the members that the caller may read in onlyNamespace, or in all namespaces if that is empty.
func (c *call) summarizeProjects(onlyNamespace string) ([]projectSummary, error) {
	byName := map[string]*projectSummary{}
	err := change.EachProjectMember(c.db, func(project string, rec state.Record) {
		namespace := rec.Key.HomeNamespace()
		if (onlyNamespace != "" && namespace != onlyNamespace) || c.rights.checkRead(rec.Key) != nil {
			return
		}

		summary := byName[project]
		if summary == nil {
			summary = &projectSummary{Name: project, Namespaces: []string{}} // JSON would encode nil as null
			byName[project] = summary
		}
		summary.Members++
		if namespace != "" {
			summary.Namespaces = append(summary.Namespaces, namespace)
		}
	})

	list := []projectSummary{}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		summary := byName[name]
		slices.Sort(summary.Namespaces)
		summary.Namespaces = slices.Compact(summary.Namespaces)
		list = append(list, *summary)
	}
	return list, err
}

// compareBatch says which operations of a batch would have an effect. It changes nothing, with or without dryRun.
func compareBatch(c *call) (*reply, error) {
	changes, err := c.readBatch()
	if err != nil {
		return nil, err
	}
	plan, err := c.writer().Compare(c.r.Context(), c.isDryRunByReader, changes...)
	return okReply(c.planBody(changes, plan), err)
}

// listUnlisted reports the stored resources that a set of resource files no longer lists, among those that the caller
// may see.
func listUnlisted(c *call) (*reply, error) {
	data, err := readBodyUpTo(batch.MaxBody, "; split the project", c.w, c.r)
	if err != nil {
		return nil, err
	}
	var listing adminapi.Listing
	if err := resource.UnmarshalStrict(data, &listing); err != nil {
		return nil, resource.Errorf(resource.BadRequest, "invalid body: %v", err)
	}

	listed, err := listedKeys(listing)
	if err != nil {
		return nil, err
	}

	if listing.Project == "" {
		return c.unlistedFromFiles(listed)
	}
	project, err := resource.ProjectID(listing.Project, "")
	if err != nil {
		return nil, resource.ValidationError(err)
	}
	return c.unlistedMembers(project, listed)
}

// listedKeys returns the set of resources in a listing. It rejects a kind that is not given by its exact name.
func listedKeys(listing adminapi.Listing) (map[resource.Key]bool, error) {
	listed := map[resource.Key]bool{}
	for kind, namespaces := range listing.Listed {
		if k, ok := resource.KindByName(kind); !ok || k.Name != kind {
			return nil, resource.ValidationError(resource.Invalid("listed", kind, "is not a kind of resource"))
		}
		for namespace, names := range namespaces {
			for _, name := range names {
				listed[resource.Key{Kind: kind, Namespace: namespace, Name: name}] = true
			}
		}
	}
	return listed, nil
}

// unlistedMembers responds with the deletions that would remove the members of a project that are not listed. A member
// that the caller may read but not delete gets a warning instead.
func (c *call) unlistedMembers(project string, listed map[resource.Key]bool) (*reply, error) {
	deleterRights := c.rights
	if deleterRights.Role == resource.RoleRead { // a reader's diff shows what a write token would delete
		deleterRights.Role = resource.RoleWrite
	}

	var deniedWarnings lint.Findings
	cannotDelete := func(key resource.Key) bool {
		const isChange = true
		err := deleterRights.checkResource(key, isChange)
		if err != nil && deleterRights.checkRead(key) == nil {
			warning := lint.StillInEffect.At(key, "", "%s is not listed, but stays: %v", key, err)
			deniedWarnings = append(deniedWarnings, warning)
		}
		return err != nil
	}

	// A member stays if the caller cannot delete it, or if a resource outside the files depends on it.
	deletions, dependencyWarnings, err := change.UnlistedRemovals(c.db, []string{project}, listed, cannotDelete)
	if err != nil {
		return nil, err
	}

	effects := make([]adminapi.Effect, len(deletions))
	for i, ch := range deletions {
		const created, changed = false, true
		effects[i] = effectOf(ch, created, changed)
		effects[i].Version = ch.If.Version
	}
	body := adminapi.Applied{Index: c.db.VersionOfEntry(c.db.AppliedIndex()), Results: effects}
	warnings := slices.Concat(dependencyWarnings, deniedWarnings).LimitPerRule()
	return c.replyWithWarnings(http.StatusOK, body, warnings), nil
}

// unlistedFromFiles responds with the resources that are not in listed and belong to no project, but that were stored
// from a resource file. One that must not be pruned gets a warning instead.
func (c *call) unlistedFromFiles(listed map[resource.Key]bool) (*reply, error) {
	body := adminapi.Applied{Index: c.db.VersionOfEntry(c.db.AppliedIndex()), Results: []adminapi.Effect{}}
	var deletions []change.Change
	settled := maps.Clone(listed) // the resources whose older transactions do not matter
	err := c.db.View(func(r *state.Reader) (err error) {
		if deletions, err = c.unlistedWithBaseline(r, settled); err != nil {
			return err
		}

		for tx, err := range r.History(0) { // 0 starts at the newest transaction
			if err != nil {
				return err
			}

			found, err := c.unlistedInTransaction(r, tx, settled)
			if err != nil {
				return err
			}
			deletions = append(deletions, found...)
			body.HistoryStart = tx.Time
		}
		return nil
	})
	if err != nil {
		return nil, err
	}

	deletions, warnings, err := change.SafeRemovals(c.db, deletions, listed, nil)
	if err != nil {
		return nil, err
	}

	for _, ch := range deletions {
		body.Results = append(body.Results, adminapi.Effect{
			Kind:    ch.Key.Kind,
			Key:     ch.Key.Fields(),
			Action:  adminapi.Unchanged,
			Version: ch.If.Version,
		})
	}
	return c.replyWithWarnings(http.StatusOK, body, warnings.LimitPerRule()), nil
}

// unlistedWithBaseline is like [call.unlistedInTransaction] for the documents that have a [resource.Baseline]. That
// shows that they came from files, even when the history no longer does.
func (c *call) unlistedWithBaseline(
	r *state.Reader, settled map[resource.Key]bool,
) (deletions []change.Change, _ error) {
	for rec, err := range r.Filter("document", "", resource.MayHaveBaseline) {
		if err != nil {
			return nil, err
		}
		isFromUnownedFile := resource.BaselineOf(rec.Data).Entry != "" && resource.ProjectOf(rec.Data) == ""
		if isFromUnownedFile && !settled[rec.Key] && c.rights.checkRead(rec.Key) == nil {
			settled[rec.Key] = true
			deletions = append(deletions, change.Change{Key: rec.Key, If: state.IfVersion(rec.Version)})
		}
	}
	return deletions, nil
}

// unlistedInTransaction returns the deletions of the resources that tx stored from a file, that still exist outside any
// project, and that the caller may read. It skips the resources in settled, and adds those whose older transactions do
// not matter.
func (c *call) unlistedInTransaction(
	r *state.Reader, tx *state.Transaction, settled map[resource.Key]bool,
) (deletions []change.Change, _ error) {
	fromFile, err := r.IsDeployment(tx)
	if err != nil {
		return nil, err
	}

	for _, revision := range tx.Changes {
		key := revision.Key
		if settled[key] {
			continue
		}
		// Older transactions do not matter once the resource is known to come from a file. Nor do those before its
		// creation, when the name belonged to another resource.
		settled[key] = fromFile || !revision.Before.Exists()
		if !fromFile || !revision.After.Exists() || c.rights.checkRead(key) != nil {
			continue
		}

		rec, found, err := r.Get(key)
		if err != nil {
			return nil, err
		}
		if found && resource.ProjectOf(rec.Data) == "" {
			deletions = append(deletions, change.Change{Key: key, If: state.IfVersion(rec.Version)})
		}
	}
	return deletions, nil
}
