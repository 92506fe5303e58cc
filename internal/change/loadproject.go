package change

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// projectAge is how a node's version of a whole project relates to those that the cluster has loaded. The cluster keeps
// a "listing" for each resource and project: the contents ("revisions") that files have had for it, each with a serial
// number. l.oldSerials and l.newSerials have the serials that this node loaded last time and loads now. See [loader].
type projectAge int

const (
	// Files have no age if they lack a project, are incomplete, or have the changes of a canary (a change under test,
	// which must not be applied yet). Each resource is then decided on its own.
	_ projectAge = iota
	// editedFiles are new to the cluster, or a rollback.
	editedFiles
	// latestFiles are the last ones that any node has applied.
	latestFiles
	// outdatedFiles are older than the latest ones. Loading them changes nothing.
	outdatedFiles
)

// projectStatus is what a load has found out about the files of one project.
type projectStatus struct {
	filesAge            projectAge
	hasOutdatedResource bool // the cluster has a later revision of a resource
	hasWithheldResource bool // a resource has the changes of a canary
}

// statusOf returns the status that decides what happens to an unlisted resource of the project owner. A resource that
// is in no declared project may have been in any of the files, so it gets the most cautious combination of all
// statuses.
func (l *loader) statusOf(owner string) (combined projectStatus) {
	if slices.Contains(l.files.Projects, owner) {
		return *l.projects[owner]
	}

	for _, s := range l.projects {
		combined.filesAge = max(combined.filesAge, s.filesAge)
		combined.hasOutdatedResource = combined.hasOutdatedResource || s.hasOutdatedResource
		combined.hasWithheldResource = combined.hasWithheldResource || s.hasWithheldResource
	}
	return combined
}

// projectKind is the kind in the listing name of a whole project.
const projectKind = "project"

func projectListingKey(project string) resource.Key {
	return listingKey(resource.Key{Kind: projectKind, Name: project})
}

// planProject sets the age of a project's files, and records their content as a revision in the project's listing.
func (l *loader) planProject(ctx context.Context, project string) error {
	whole := l.projectAsResource(project)
	key := projectListingKey(project)
	return l.updateListing(key, func(list *listing, listingName string) error {
		revisionIndex, _ := l.findRevision(key, list, whole.digest, whole.secretDigest)
		filesAge := ageOfRevision(list, revisionIndex, l.oldSerials[listingName])

		// Files that cannot be applied as a whole are not recorded as a revision.
		partial := l.files.MayBeIncomplete || whole.hasWithheldResource
		if partial && filesAge != outdatedFiles {
			l.newSerials[listingName] = l.oldSerials[listingName] // keep the serial that this node loaded last time
			return nil
		}

		_, err := l.decideAndRecord(ctx, whole, list, listingName)
		if l.mode != LoadRecordOnly {
			l.projects[project].filesAge = filesAge
		}
		return err
	})
}

// projectAsResource returns a decision whose digests cover all resources of a project, so that the project can be
// treated like one resource.
func (l *loader) projectAsResource(project string) resourceDecision {
	var publicDigests, secretDigests []string
	for _, item := range l.decisions {
		if item.project() != project {
			continue
		}
		publicDigests = append(publicDigests, item.Object.Key().Kind+item.digest)
		if item.secretDigest != "" {
			secretDigests = append(secretDigests, item.digest+item.secretDigest)
		}
	}

	whole := resourceDecision{digest: digestOfAll(publicDigests), projectStatus: l.projects[project]}
	if secretDigests != nil {
		whole.secretDigest = digestOfAll(secretDigests)
	}
	return whole
}

// ageOfRevision returns the age of files whose content is list.Revisions[index]. index is negative if the content is
// unknown. lastLoaded is the serial that this node loaded last time; going back before it is a rollback.
func ageOfRevision(list *listing, index int, lastLoaded uint64) projectAge {
	switch {
	case index < 0 || list.Revisions[index].Serial < lastLoaded:
		return editedFiles
	case index == len(list.Revisions)-1:
		return latestFiles
	}
	return outdatedFiles
}

// digestOfAll combines digests into one. It sorts them first, so that moving a resource to another file is no edit.
func digestOfAll(digests []string) string {
	slices.Sort(digests)
	return digest([]byte(strings.Join(digests, " ")))
}

// mayAdoptFrom reports whether the files may take over a resource of the project owner. They may if it has no project,
// or one that they declare, or that they declared when this node loaded them last. Outdated or incomplete files do not
// show whether that project has given the resource up.
func (l *loader) mayAdoptFrom(owner string) bool {
	_, isOwnProject := l.oldSerials[projectListingKey(owner).Name]
	if slices.Contains(l.files.Projects, owner) {
		isOwnProject = l.projects[owner].filesAge != outdatedFiles
	}
	return owner == "" || (isOwnProject && !l.files.MayBeIncomplete)
}

// adoptionChange returns the change that moves a stored resource into a project, without changing its content.
func (l *loader) adoptionChange(key resource.Key, project string) (Change, error) {
	obj, rec, err := state.Load[resource.Object](l.db, key)
	if err != nil {
		return Change{}, err
	}
	if obj == nil {
		return Change{}, resource.Errorf(resource.PreconditionFailed, "%s was deleted meanwhile", key)
	}

	obj = resource.InProject(withSecretsRedacted(obj), project)
	return Change{Object: obj, If: state.IfVersion(rec.Version), Adopt: true, isRestored: true}, nil
}

// planPruning sets l.removals to the deletions of this load: the stored resources that belong to a declared project,
// but that its files no longer list. It skips projects whose files are outdated.
func (l *loader) planPruning() error {
	projects := slices.DeleteFunc(slices.Clone(l.files.Projects), func(project string) bool {
		return l.projects[project].filesAge == outdatedFiles
	})
	if len(projects) == 0 || l.mode == LoadRecordOnly {
		return nil
	}

	var spareErr error
	shouldSpare := func(key resource.Key) bool {
		// The files rely on the safe defaults of a required namespace without listing it.
		if l.files.RequiredNamespaces.Has(key) {
			return true
		}

		reason, err := l.reasonToSpare(key)
		if err != nil {
			spareErr = err
		} else if reason != "" {
			warning := lint.StillInEffect.At(key, "", "%s is not listed, but stays: %s", key, reason)
			l.unlistedWarnings = append(l.unlistedWarnings, warning)
		}
		return reason != ""
	}
	removals, keptWarnings, err := UnlistedRemovals(l.db, projects, l.listed, shouldSpare)
	if spareErr != nil {
		return spareErr
	}

	l.removals = removals
	l.unlistedWarnings = append(l.unlistedWarnings, keptWarnings...)
	return err
}

// reasonToSpare returns the reason why this load must not delete a project's resource that the files no longer list, or
// "" if it may delete the resource.
func (l *loader) reasonToSpare(key resource.Key) (string, error) {
	var list listing
	if _, err := readJSON(l.db, listingKey(key), &list); err != nil {
		return "", err
	}
	owner, err := storedProjectOf(l.db, key)
	if err != nil {
		return "", err
	}

	if l.files.FindUnread != nil && !l.conflictsWithEdits[key] {
		if file := l.files.FindUnread(key); file != "" {
			return file + " lists it, and is not read", nil
		}
	}

	status := l.statusOf(owner)
	latestRevision := list.latest()
	// A revision without a digest records that the resource was removed from the files. If the latest revision has
	// content and this node loaded it last time, then this node's files are the ones that have removed the resource.
	removedHere := latestRevision.Digest != "" && latestRevision.Serial == l.oldSerials[listingKey(key).Name]
	// The resource has been stored again since its removal from the files was recorded.
	broughtBack := latestRevision.Digest == "" && latestRevision.Serial != 0

	switch {
	// A resource that conflicts with a listed one cannot be in a missing file: it was renamed.
	case l.files.MayBeIncomplete && !l.conflictsWithEdits[key]:
		return "nothing is deleted while a pattern of the option resources matches no resource file", nil
	// Revoking a key cannot wait for a canary that has nothing to do with it.
	case l.withheldRemovals[key], status.hasWithheldResource && !isKeyOrToken(key):
		return "the files have the changes of a canary that is running or was aborted", nil
	case status.hasOutdatedResource:
		return "a later version of the files has been applied", nil
	// A reload deletes every unlisted resource. A start deletes only what these files have removed, and not what
	// someone may have created with a command.
	case l.mode == LoadAndRestore, removedHere, status.filesAge != latestFiles && !broughtBack:
		return "", nil
	}
	return "a restart undoes no command; caddy reload --force deletes it", nil
}

// isKeyOrToken reports whether a resource is an API key or an admin token. Deleting one can only take access away.
func isKeyOrToken(key resource.Key) bool { return key.Kind == "key" || key.Kind == "token" }

// handleLeftover handles a leftover: a stored resource outside the project that this node's files used to list, and
// that no file defines any more. Normally it stays, with a warning.
//
// It is deleted if it conflicts with a resource that is being applied. For example, after a route is renamed in the
// file, the old route has the same paths as the new one. But a leftover that a command has taken over is not deleted.
// That is the case if its content matches none of the revisions in list, and its removal from the files was recorded by
// an earlier load. justRemoved is true if this load has recorded the removal.
func (l *loader) handleLeftover(key resource.Key, list *listing, justRemoved bool) error {
	obj, rec, err := state.Load[resource.Object](l.db, key)
	if obj == nil || err != nil {
		return err
	}

	written, err := findWrittenDocuments(l.db, []resource.Key{key})
	if err != nil {
		return err
	}
	if written[key] {
		if justRemoved {
			l.keptWarnings = append(l.keptWarnings, lint.FileEditSkipped.At(
				key, "", "%s is no longer listed, but stays because %s", key, protectionReason(key),
			))
		}
		return nil
	}

	owner := obj.Metadata().Project
	if slices.Contains(l.files.Projects, owner) || !l.mayAdoptFrom(owner) || l.files.RequiredNamespaces.Has(key) {
		return nil
	}

	publicDigest, _, err := l.recordedDigests(obj)
	matchesARevision := slices.ContainsFunc(list.Revisions, func(r revision) bool { return r.Digest == publicDigest })
	message := fmt.Sprintf("%s is no longer in %s", key, list.File)
	switch {
	case l.conflictsWithEdits[key] && (matchesARevision || justRemoved):
		l.removals = append(l.removals, Change{Key: key, If: state.IfVersion(rec.Version)})
		l.unlistedWarnings = append(l.unlistedWarnings, lint.ReplacedLeftover.At(
			key, "", "%s, and is deleted because it conflicts with a listed %s", message, key.Kind,
		))
	case matchesARevision || key != defaultNamespace: // the default namespace can only be edited, not deleted
		l.unlistedWarnings = append(l.unlistedWarnings, lint.StillInEffect.At(
			key, "", "%s, but is still in effect; delete it with dgate-cli %s delete", message, key.Kind,
		))
	}
	return err
}

// recordUnlisted updates the listings of the resources that are pruned, or that this node no longer lists.
func (l *loader) recordUnlisted() error {
	pruned := map[string]bool{}
	var listingNames []string
	for _, c := range l.removals {
		name := listingKey(c.TargetKey()).Name
		pruned[name] = true
		listingNames = append(listingNames, name)
	}
	for name := range l.oldSerials {
		if _, listed := l.newSerials[name]; !listed && !pruned[name] {
			listingNames = append(listingNames, name)
		}
	}
	slices.Sort(listingNames)

	usesProjects := len(l.files.Projects) > 0 || l.lastLoadHadProjects()
	for _, name := range listingNames {
		if err := l.recordOneUnlisted(name, pruned[name], usesProjects); err != nil {
			return err
		}
	}
	return nil
}

func (l *loader) lastLoadHadProjects() bool {
	for name := range l.oldSerials {
		if parseListingName(name).Kind == projectKind {
			return true
		}
	}
	return false
}

// recordOneUnlisted updates the listing with the given name, or leaves that to a later load. isPruned says whether this
// load deletes the resource, and usesProjects whether this load or the node's last one has projects.
func (l *loader) recordOneUnlisted(name string, isPruned, usesProjects bool) error {
	key := parseListingName(name)
	owner, err := storedProjectOf(l.db, key)
	if err != nil {
		return err
	}

	// Outdated or partial files cannot show that a resource was removed, so a later load decides. That load needs
	// to know what this node used to list, so keep the previous serial.
	status := l.statusOf(owner)
	partial := l.files.MayBeIncomplete || status.hasWithheldResource
	postponed := status.filesAge == outdatedFiles || (usesProjects && partial)
	if postponed && !isPruned {
		l.newSerials[name] = l.oldSerials[name]
		return nil
	}

	if key.Kind == projectKind {
		return nil
	}
	return l.updateListing(listingKey(key), func(list *listing, name string) error {
		if isPruned {
			l.recordRemoval(list, name, list.latest().Serial)
			return nil
		}
		return l.recordLeftover(key, list, name)
	})
}

// recordLeftover records in list, the listing with the given name, that this node's files no longer have the resource
// at key, although this load does not prune it. If no other node's files list the resource, it calls handleLeftover.
func (l *loader) recordLeftover(key resource.Key, list *listing, name string) error {
	// A revision without a digest records a removal. recordRemoval appends one only if this node had the latest
	// revision.
	wasListed := list.latest().Digest != ""
	l.recordRemoval(list, name, l.oldSerials[name])
	if list.latest().Digest != "" {
		return nil // another node's files still list the resource
	}
	return l.handleLeftover(key, list, wasListed)
}

// findConflictsWithEdits returns the stored resources that conflict with those that this load applies.
func (l *loader) findConflictsWithEdits() (map[resource.Key]bool, error) {
	conflicting := map[resource.Key]bool{}
	for _, item := range l.decisions {
		if !item.apply || item.matchesStored {
			continue
		}
		keys, err := displacedKeys(l.db, item.Object)
		if err != nil {
			return nil, err
		}
		for _, key := range keys {
			conflicting[key] = true
		}
	}
	return conflicting, nil
}
