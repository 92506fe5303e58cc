package change

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"hash/maphash"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/manifest/required"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// A listing keeps at most maxRevisions revisions (see [loader] for both terms), and fewer if the files have many
// resources: totalRevisions bounds the size of a command that changes all listings. A revision that has been dropped
// counts as an edit if a node loads it again.
const (
	maxRevisions   = 200
	totalRevisions = 50_000
)

// joinGracePeriod is how long the record of a node that is not a cluster member is kept. The node may still be joining.
const joinGracePeriod = time.Hour

// loader decides which resources of a node's files (the Caddyfile's option resources) to apply. A loader serves one try
// of [Writer.LoadFiles]. It plans the changes and the records described below, which LoadFiles then stores together.
//
// # The problem
//
// Every node loads its own files at each start and reload, but all nodes share one store, which the admin API changes
// too. If a load simply applied the files, a restart would undo commands, and a node with old files would undo a
// deployment. Comparing a file with the store does not help, because it does not show which of the two has changed. So
// the store also records what the files have contained.
//
// # The records
//
// A [revision] is one content that a resource has had in some node's files. The resource's [listing], which all nodes
// share, holds its recent revisions, each with a serial number. The highest serial is the latest revision. In addition,
// each node has its own record, with the highest serial that it has loaded of each resource.
//
// A command changes the resource, but not these records. The exception is a command that applies an edit which the
// node's files have too; see [ownEdits].
//
// # One resource
//
// [loader.decideAndRecord] looks up the file's content in the listing:
//
//   - It is not there. This is an edit: it is applied, whatever is stored, and becomes the latest revision.
//   - Its serial is lower than the node's. The node has gone back to an earlier file, which is a rollback: the revision
//     is applied, at a start as well as a reload, and becomes the latest under a new serial. So the same old file is a
//     rollback on a node that has loaded a newer one, but only lags on a node that has not.
//   - It is the latest revision. A start (mode [LoadEdits]) leaves the store alone. A reload (mode [LoadAndRestore])
//     applies it again, which undoes commands. Credentials and suspended consumers are exempt, so that a reload does
//     not restore revoked access.
//   - Otherwise, the node lags behind another node's files. Neither a start nor a reload applies it.
//
// A listed resource that is missing from the store is also applied if an applied one refers to it, unless it is a
// credential. A resource that differs from the store and is not applied is reported in [Loaded.Skipped].
//
// For example, the nodes A and B list a service with retries: 1. The last two columns are the nodes' serials.
//
//	event                        case      stored retries   A   B
//	A starts                     edit      1                1   -
//	B starts                     latest    1                1   1
//	a command sets 9                       9                1   1
//	B restarts                   latest    9                1   1
//	A reloads with retries: 5    edit      5                2   1
//	B reloads, still with 1      lags      5                2   1
//	A reloads with 1 again       rollback  1                3   1
//
// # Projects and deletion
//
// Without a project, a resource that is removed from the files stays in the store, with a warning. It is deleted only
// if it conflicts with an applied resource, as a renamed route does; see [loader.handleLeftover].
//
// Files that declare a project also delete the members of the project that they do not list. But a resource that the
// files lack may have been removed from them, or added in a later version. So the project as a whole has a listing too,
// and the same four cases give the files a [projectAge]:
//
//   - Outdated files, those of a node that lags, apply and delete nothing.
//   - Edited or rolled back files also apply each resource whose revision is not the latest, and delete unlisted
//     members.
//   - The latest files delete unlisted members on a reload. A start keeps those that a command has created.
//
// Deletion is postponed while the files are [Files.MayBeIncomplete], although their edits apply. [loader.reasonToSpare]
// has the exact rules. If the edits of a project conflict with the store at a start, LoadFiles tries again as for a
// reload.
//
// Each of several projects has its own listing and age, so a node can have an edit of one and lag in another. They are
// still stored together, because they may refer to each other, and a resource may move between them.
//
// # Canaries
//
// A canary serves a change to a share of the requests. The files may already contain a change that a canary is still
// testing, or that was aborted. Loading it would give it all traffic. Such a revision is withheld: neither a start nor
// a reload applies or records it, until the canary is promoted or a command applies it. Edits of unrelated resources
// still apply. See [loader.markWithheld].
//
// # Concurrent loads
//
// Each record is written on the condition that it has not changed since it was read. If two nodes load an edit at once,
// one of them fails that condition, and plans again with a new loader.
type loader struct {
	*attempt
	files    Files
	listed   map[resource.Key]bool
	projects map[string]*projectStatus // by declared project, or under "" for files without one
	mode     LoadMode

	revisionsToKeep int // how many revisions each listing keeps
	maxSerials      int // once newSerials has this size, serials of removed resources are dropped

	// The serials that the node loaded last time and this time, by listing name.
	oldSerials, newSerials map[string]uint64
	decisions              []resourceDecision // one for each listed resource
	recordOps              []state.Op         // the operations that update the listings and the node's record

	// applyWarnings are about withheld resources.
	applyWarnings lint.Findings
	// keptWarnings are about documents that a module or the plain API has written.
	keptWarnings lint.Findings

	// withheldRemovals are the unlisted members whose deletion is part of a canary that was not promoted.
	withheldRemovals map[resource.Key]bool

	conflictsWithEdits map[resource.Key]bool // the stored resources that conflict with applied ones
	removals           []Change
	requirements       required.Namespaces // the namespaces to which this load must give the safe defaults
	unlistedWarnings   lint.Findings       // warnings about resources that are no longer listed
}

// resourceDecision is what a load has found out about one listed resource, and whether it applies it.
type resourceDecision struct {
	Listed
	*projectStatus

	// The results of [revisionDigests]. They are empty until they are known.
	digest       string
	secretDigest string

	owner         string // the project of the stored resource
	version       uint64 // of the stored resource, or 0 if there is none
	matchesStored bool   // whether the stored resource equals the listed one
	suspended     bool   // whether the stored resource is a suspended consumer

	apply    bool // whether the listed resource is to be stored
	withheld bool // see [loader.markWithheld]
}

// nodeRecordKey returns the key of the record with the serials that a node has loaded.
func nodeRecordKey(node string) resource.Key {
	return resource.Key{Kind: state.Listed, Namespace: nodesNamespace, Name: node}
}

// plan decides what to apply (l.decisions) and delete (l.removals), and prepares the updated records (l.recordOps).
// node is the ID of the node whose files are being loaded.
func (l *loader) plan(ctx context.Context, node string) error {
	nodeRecord, err := readJSON(l.db, nodeRecordKey(node), &l.oldSerials)
	if err != nil {
		return err
	}
	l.newSerials = make(map[string]uint64, len(l.files.Listed))
	l.revisionsToKeep, l.maxSerials = recordLimits(len(l.files.Listed), len(l.oldSerials))

	if err := l.readItems(); err != nil {
		return err
	}
	if err := l.markWithheld(ctx); err != nil {
		return err
	}
	for _, project := range l.files.Projects {
		if err := l.planProject(ctx, project); err != nil {
			return err
		}
	}

	for i := range l.decisions {
		if err := l.planItem(ctx, &l.decisions[i]); err != nil {
			return err
		}
	}

	// Files may require a namespace to have the safe defaults, such as denyByDefault, without listing it.
	if err := l.planRequiredNamespaces(ctx); err != nil {
		return err
	}
	if l.conflictsWithEdits, err = l.findConflictsWithEdits(); err != nil {
		return err
	}
	// Plan the deletion of project members that are no longer listed, and update the listings of all unlisted
	// resources.
	if err := l.planPruning(); err != nil {
		return err
	}
	if err := l.recordUnlisted(); err != nil {
		return err
	}

	if err := l.addRecordOp(nodeRecordKey(node), nodeRecord, l.newSerials); err != nil {
		return err
	}
	return l.deleteFormerNodeRecords(node)
}

// recordLimits returns how many revisions each listing keeps, and how many serials the node's record keeps. listed is
// the number of resources in the files, and recorded the number of serials from the last load.
func recordLimits(listed, recorded int) (revisions, serials int) {
	// Share totalRevisions among the listings that one command can change. A command has at most state.MaxOps
	// operations.
	listings := min(max(listed, recorded, 1), state.MaxOps)
	revisions = min(maxRevisions, totalRevisions/listings)
	// Leave room for the serials of at least state.MaxOps resources that are no longer listed.
	serials = max(listed, state.MaxOps) + state.MaxOps
	return revisions, serials
}

// planItem decides whether to apply one listed resource, and updates its listing and the node's serial for it.
func (l *loader) planItem(ctx context.Context, item *resourceDecision) error {
	key := item.Object.Key()
	if item.withheld { // keep the node's serial, as if the files had not changed
		if serial, ok := l.oldSerials[listingKey(key).Name]; ok {
			l.newSerials[listingKey(key).Name] = serial
		}
		return nil
	}

	return l.updateListing(listingKey(key), func(list *listing, name string) (err error) {
		item.apply, err = l.decideAndRecord(ctx, *item, list, name)
		return err
	})
}

// readItems validates the listed resources, and sets l.projects, l.listed and l.decisions.
func (l *loader) readItems() error {
	l.projects = map[string]*projectStatus{"": {}}
	for _, project := range l.files.Projects {
		l.projects[project] = new(projectStatus)
	}

	l.listed = make(map[resource.Key]bool, len(l.files.Listed))
	for _, listed := range l.files.Listed {
		if err := listed.Object.Validate(); err != nil { // also normalizes the object
			return resource.ErrorAbout(listed.Object.Key(), resource.ValidationError(err))
		}
		l.listed[listed.Object.Key()] = true
	}

	moduleHashes := l.writer.ModuleCache.hashModules(l.files.Listed)
	for _, listed := range l.files.Listed {
		item, err := l.readItem(listed, moduleHashes)
		if err != nil {
			return err
		}
		l.decisions = append(l.decisions, item)
	}
	return nil
}

// readItem computes the digests of a listed resource, and compares it with the stored one.
func (l *loader) readItem(listed Listed, moduleHashes map[resource.Key]hashedModule) (resourceDecision, error) {
	rec, _, err := l.db.Get(listed.Object.Key())
	if err != nil {
		return resourceDecision{}, err
	}

	item := resourceDecision{
		Listed:        listed,
		projectStatus: cmp.Or(l.projects[listed.project()], l.projects[""]),
		version:       rec.Version,
		owner:         resource.ProjectOf(rec.Data),
		suspended:     isSuspendedConsumer(rec),
	}

	// A module's cached hashes avoid encoding it. They are the revision's digest, and a hash of the stored form.
	if cached, ok := moduleHashes[listed.Object.Key()]; ok {
		item.digest = cached.digest
		item.matchesStored = maphash.Bytes(cached.seed, rec.Data) == cached.hash
	} else if item.digest, item.secretDigest, err = l.recordedDigests(listed.Object); err != nil {
		return resourceDecision{}, err
	}
	if !item.matchesStored { // not known to match, so compare in full
		item.version, item.matchesStored, err = l.compareWithStored(listed.Object)
	}
	return item, err
}

// updateListing lets edit change the listing at key, drops its oldest revisions, and adds the operation that stores it.
// edit also gets the listing's name, which is the key of l.oldSerials and l.newSerials.
func (l *loader) updateListing(key resource.Key, edit func(list *listing, name string) error) error {
	var list listing
	rec, err := readJSON(l.db, key, &list)
	if err != nil {
		return err
	}

	latestBefore := list.latest()
	keep := l.revisionsToKeep
	if parseListingName(key.Name).Kind == projectKind { // the listing of a whole project
		keep = maxRevisions
	}

	if err := edit(&list, key.Name); err != nil {
		return err
	}
	if list.latest() != latestBefore { // only a new revision drops old ones
		list.Revisions = list.Revisions[max(len(list.Revisions)-keep, 0):]
	}
	return l.addRecordOp(key, rec, list)
}

// addRecordOp adds the operation that replaces the record old with value, unless nothing would change.
func (l *loader) addRecordOp(key resource.Key, old state.Record, value any) error {
	data, err := json.Marshal(value)
	if err == nil && !bytes.Equal(data, old.Data) {
		l.recordOps = append(l.recordOps, state.Op{Key: key, Data: data, If: state.IfVersion(old.Version)})
	}
	return err
}

// decideAndRecord reports whether to apply a resource, by the four cases described at [loader]. It updates list, which
// is the resource's listing with the given name, and sets the node's serial in l.newSerials.
func (l *loader) decideAndRecord(
	ctx context.Context,
	item resourceDecision,
	list *listing,
	name string,
) (apply bool, err error) {
	if item.digest == "" {
		if item.digest, item.secretDigest, err = l.recordedDigests(item.Object); err != nil {
			return false, err
		}
	}
	match := revisionMatch{list: list, name: name, key: listingKey(parseListingName(name))}
	match.index, match.isCertain = l.findRevision(match.key, list, item.digest, item.secretDigest)

	if item.filesAge == outdatedFiles { // the whole project lags behind another node's files
		serial := l.oldSerials[name]
		if match.index >= 0 {
			serial = max(serial, list.Revisions[match.index].Serial)
		}
		l.newSerials[name] = serial
		return false, nil
	}
	if match.index < 0 || l.isRollback(item, match) {
		return l.recordNewRevision(ctx, item, match)
	}
	return l.recordKnownRevision(ctx, item, match), nil
}

// revisionMatch is the result of looking up the content of a listed resource in its listing.
type revisionMatch struct {
	list      *listing
	name      string       // of the listing
	key       resource.Key // of the listing
	index     int          // in list.Revisions, or -1 if the listing does not have the content
	isCertain bool         // false if the revision's secret digest cannot be decrypted
}

// isRollback reports whether the node has gone back to the matched revision from a later one.
func (l *loader) isRollback(item resourceDecision, match revisionMatch) bool {
	if l.mode == LoadRecordOnly { // this mode only records files that were applied earlier
		return false
	}
	current := l.oldSerials[match.name]
	if item.filesAge == editedFiles {
		current = match.list.latest().Serial // this node may have missed versions of the project
	}
	return match.list.Revisions[match.index].Serial < current
}

// recordNewRevision is [loader.decideAndRecord] for an edit or a rollback.
func (l *loader) recordNewRevision(ctx context.Context, item resourceDecision, match revisionMatch) (bool, error) {
	secrets, err := l.sealDigest(ctx, match.key, item.secretDigest)
	if err != nil {
		return false, err
	}
	newRevision := revision{Digest: item.digest, Secrets: secrets}
	list := match.list

	// Another node's revision is in use, so record this one as the oldest, without a serial.
	if l.mode == LoadRecordOnly && !item.matchesStored && len(list.Revisions) > 0 {
		list.Revisions = slices.Insert(list.Revisions, 0, newRevision)
		l.newSerials[match.name] = l.oldSerials[match.name]
		return false, nil
	}

	replaced := match.index
	if !match.isCertain {
		replaced = -1 // append without replacing the match, which may be another node's revision
	}
	list.File = item.File
	l.newSerials[match.name] = list.appendRevision(newRevision, replaced)
	return true, nil
}

// recordKnownRevision is [loader.decideAndRecord] for the latest revision, or for one of a node that lags.
func (l *loader) recordKnownRevision(ctx context.Context, item resourceDecision, match revisionMatch) (apply bool) {
	matched := &match.list.Revisions[match.index]
	oldSerial := l.oldSerials[match.name]

	if !match.isCertain {
		l.newSerials[match.name] = oldSerial
		if matched.Serial == oldSerial {
			// This is the revision that the node loaded last, but its secret digest was encrypted with a key that is
			// gone, so encrypt it again. That fails while the keys of a restored backup are missing. The reload that
			// adds them tries again.
			if sealed, err := l.sealDigest(ctx, match.key, item.secretDigest); err == nil {
				matched.Secrets = sealed
			}
		}
		return false
	}

	l.newSerials[match.name] = max(matched.Serial, oldSerial)
	if matched.Serial != match.list.latest().Serial {
		item.hasOutdatedResource = true // marks the resource's project
		return false
	}

	match.list.File = item.File
	kind, isResource := resource.KindByName(parseListingName(match.name).Kind)
	restorable := isResource && !kind.IsCredential && !item.suspended
	return l.mode == LoadAndRestore && restorable
}

// findRevision returns the index of the revision with the given digests, or -1. After a restore, the key that
// [revision.Secrets] was encrypted with may be gone, so that the secret digest cannot be compared. If no revision is
// known to match, findRevision returns one that may match, with isCertainMatch false: the one that the node loaded
// last, or else the latest. key is that of the listing.
func (l *loader) findRevision(
	key resource.Key,
	list *listing,
	publicDigest, secretDigest string,
) (index int, isCertainMatch bool) {
	index = -1
	for i, known := range slices.Backward(list.Revisions) {
		if known.Digest != publicDigest || (known.Secrets == "") != (secretDigest == "") {
			continue
		}
		if secretDigest == "" {
			return i, true
		}

		if l.writer.Sealer == nil {
			break
		}
		plain, err := l.writer.Sealer.Open(key, secretsField, known.Secrets) // decrypts
		if err == nil && plain == secretDigest {
			return i, true
		}
		if err != nil && (index < 0 || known.Serial == l.oldSerials[key.Name]) {
			index = i
		}
	}
	return index, false
}

// secretsField is the field name to which the ciphertext in [revision.Secrets] is bound, besides the key of its
// listing.
const secretsField = "secrets"

// sealDigest encrypts the digest of a resource's secret fields for [revision.Secrets].
func (l *loader) sealDigest(ctx context.Context, key resource.Key, secretDigest string) (string, error) {
	if secretDigest == "" {
		return "", nil
	}
	const noStoredCiphertext = ""
	return l.writer.sealerFor(ctx)(key, secretsField, noStoredCiphertext, secretDigest)
}

// recordRemoval records that the node's files no longer list a resource. If their revision, which has the given serial,
// was the latest, no file defines it any more. The node keeps the serial, so that listing it again counts as an edit.
func (l *loader) recordRemoval(list *listing, name string, serial uint64) {
	// A removal is recorded as a revision without a digest. A listing has at most one.
	removalIndex := slices.IndexFunc(list.Revisions, func(r revision) bool { return r.Digest == "" })
	if latest := list.latest(); latest.Digest != "" && latest.Serial == serial {
		serial = list.appendRevision(revision{}, removalIndex)
	} else if removalIndex >= 0 {
		serial = max(serial, list.Revisions[removalIndex].Serial)
	}

	if len(l.newSerials) < l.maxSerials {
		l.newSerials[name] = serial
	}
}

// deleteFormerNodeRecords deletes the records of nodes that are no longer members of the cluster.
func (l *loader) deleteFormerNodeRecords(self string) error {
	return l.db.View(func(r *state.Reader) error {
		for rec, err := range r.List(state.Listed, nodesNamespace) {
			_, member, memberErr := r.Get(resource.Key{Kind: state.Member, Name: rec.Key.Name})
			if err := errors.Join(err, memberErr); err != nil {
				return err
			}
			if !member && rec.Key.Name != self && time.Since(rec.UpdatedAt) > joinGracePeriod {
				l.recordOps = append(l.recordOps, state.Delete(rec.Key, state.IfVersion(rec.Version)))
			}
		}
		return nil
	})
}

// applyMissingReferences marks the listed resources that are missing from the store to be applied, if an applied one
// refers to them, directly or indirectly. Credentials are exempt.
func (l *loader) applyMissingReferences() {
	missing := map[resource.Key]*resourceDecision{}
	var applied []*resourceDecision
	for i := range l.decisions {
		item := &l.decisions[i]
		if key := item.Object.Key(); item.apply {
			applied = append(applied, item)
		} else if item.version == 0 && !resource.MustKind(key.Kind).IsCredential {
			missing[key] = item
		}
	}

	// applied grows during the loop, so that references are followed transitively.
	for i := 0; i < len(applied); i++ {
		for _, ref := range applied[i].Object.References() {
			if target := missing[ref.Target]; target != nil && !target.apply {
				target.apply = true
				applied = append(applied, target)
			}
		}
	}
}

// findConflicts returns the listed resources that would overwrite protected data.
func (l *loader) findConflicts() (map[resource.Key]conflict, error) {
	var differing []Change
	for _, item := range l.decisions {
		if !item.matchesStored {
			differing = append(differing, Change{Object: item.Object})
		}
	}
	return findConflicts(l.db, differing)
}

// changesToApply turns the plan into the changes to store, and the resources that differ from the store but are
// skipped. It first adds the missing resources that applied ones refer to.
func (l *loader) changesToApply() (changes []Change, skipped []Listed, err error) {
	l.applyMissingReferences()
	conflicts, err := l.findConflicts()
	if err != nil {
		return nil, nil, err
	}

	for _, item := range l.decisions {
		key := item.Object.Key()
		if key.Kind == "document" && conflicts[key] != noConflict {
			if conflicts[key] == editedEntry || (conflicts[key] == unknownEntry && item.apply) {
				l.keptWarnings = append(l.keptWarnings, skippedEntryWarning(key))
			}
			continue
		}

		// To adopt a stored resource is to move it into the project that lists it.
		mayAdopt := item.filesAge != outdatedFiles && !item.withheld && l.mayAdoptFrom(item.owner)
		adopts := mayAdopt && item.version != 0 && item.owner != item.project() && conflicts[key] == noConflict
		if !item.matchesStored && !item.apply && !item.withheld {
			skipped = append(skipped, item.Listed)
		}

		needsWrite := !item.matchesStored || item.MustRevalidate || item.owner != item.project()
		switch {
		case item.apply && needsWrite:
			changes = append(changes, Change{Object: item.Object, Adopt: adopts})
		case adopts:
			// Only the project changes, and the stored content stays.
			c, err := l.adoptionChange(key, item.project())
			if err != nil {
				return nil, nil, err
			}
			changes = append(changes, c)
		case item.matchesStored && item.MustRevalidate:
			obj := resource.InProject(item.Object, item.owner)
			// The resource is written unchanged, only so that it is validated again.
			changes = append(changes, Change{Object: obj, If: state.IfVersion(item.version)})
		}
	}
	return append(changes, l.removals...), skipped, nil
}
