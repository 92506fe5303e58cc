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

// listProjects derives the projects from their members, because nothing else is stored about them.
func listProjects(c *call) (*reply, error) {
	memberCounts := map[string]int{}
	namespaces := map[string]map[string]bool{}
	onlyNamespace := c.r.URL.Query().Get("namespace")
	if onlyNamespace == allNamespaces {
		onlyNamespace = ""
	}
	if onlyNamespace != "" {
		if err := c.rights.checkNamespace(onlyNamespace); err != nil {
			return nil, err
		}
	}

	err := change.EachProjectMember(c.db, func(project string, rec state.Record) {
		namespace := rec.Key.Namespace
		if rec.Key.Kind == "namespace" {
			namespace = rec.Key.Name
		}
		if (onlyNamespace != "" && namespace != onlyNamespace) || c.rights.checkRead(rec.Key) != nil {
			return
		}

		memberCounts[project]++
		if memberCounts[project] == 1 {
			namespaces[project] = map[string]bool{}
		}
		if namespace != "" {
			namespaces[project][namespace] = true
		}
	})

	list := []projectSummary{}
	for _, name := range slices.Sorted(maps.Keys(memberCounts)) {
		names := slices.Sorted(maps.Keys(namespaces[name]))
		list = append(list, projectSummary{
			Name:       name,
			Namespaces: append([]string{}, names...), // not nil, which JSON would encode as null
			Members:    memberCounts[name],
		})
	}
	return okReply(list, err)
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

	if listing.Project == "" {
		return okReply(c.unlistedFromFiles(listed))
	}
	project, err := resource.ProjectID(listing.Project, "")
	if err != nil {
		return nil, resource.ValidationError(err)
	}
	return c.unlistedMembers(project, listed)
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
	return c.replyWithWarnings(
		http.StatusOK, body, slices.Concat(dependencyWarnings, deniedWarnings).LimitPerRule(),
	), nil
}

// unlistedFromFiles returns the resources that are not in listed and belong to no project, but that were stored from a
// resource file according to the history. It adds entries to listed.
func (c *call) unlistedFromFiles(listed map[resource.Key]bool) (adminapi.Applied, error) {
	body := adminapi.Applied{Index: c.db.VersionOfEntry(c.db.AppliedIndex()), Results: []adminapi.Effect{}}
	settled := listed // the resources whose older transactions do not matter
	err := c.db.View(func(r *state.Reader) error {
		for tx, err := range r.History(0) { // 0 starts at the newest transaction
			if err != nil {
				return err
			}

			fromFile := tx.Source == "file"
			for _, revision := range tx.Changes {
				if settled[revision.Key] {
					continue
				}
				// Older transactions do not matter once the resource is known to come from a file. Nor do those before
				// its creation, when the name belonged to another resource.
				settled[revision.Key] = fromFile || !revision.Before.Exists()
				if !fromFile || c.rights.checkRead(revision.Key) != nil {
					continue
				}

				rec, found, err := r.Get(revision.Key)
				if err != nil {
					return err
				}
				if found && resource.ProjectOf(rec.Data) == "" {
					body.Results = append(body.Results, adminapi.Effect{
						Kind:    revision.Key.Kind,
						Key:     revision.Key.Fields(),
						Action:  adminapi.Unchanged,
						Version: rec.Version,
					})
				}
			}
		}
		return nil
	})
	return body, err
}
