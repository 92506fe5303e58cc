package change

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/state"
)

// The editions kept of each resource. The total bounds the size of a command that changes all resources.
const (
	maxEditions   = 200
	totalEditions = 50_000
)

// joinTime is how long a node may have a record without being a member.
const joinTime = time.Hour

// loader decides which resources of a node's files to apply, and updates their listings.
type loader struct {
	*attempt
	files  Files
	listed map[resource.Key]bool
	age    age
	lags   bool // whether the cluster has a later edition of one of the resources
	mode   LoadMode
	keep   int // editions of each resource
	room   int // for serials in after
	// before and after have the serials that the node loaded last time and this time, by listing name.
	before, after map[string]uint64
	items         []item
	records       []state.Op
	// warnings about deleted credentials that are applied again, and about withheld resources
	revived   lint.Findings
	withholds bool // whether there are any
	// withheldRemovals are the unlisted members whose deletion is part of a canary that was not promoted.
	withheldRemovals map[resource.Key]bool
	inTheWay         map[resource.Key]bool // see [loader.displacedByEdits]
	removals         []Change
	left             lint.Findings // about resources that are no longer listed
}

// item is the decision about one resource.
type item struct {
	Listed
	digest   string // see [digests]; empty until it is known
	secret   string
	owner    string // the project of the stored resource
	version  uint64 // of the stored resource
	same     bool   // whether that equals the listed one
	apply    bool
	withheld bool // see [loader.markWithheld]
}

func loaderKey(node string) resource.Key {
	return resource.Key{Kind: state.Listed, Namespace: loaders, Name: node}
}

// plan fills items and records.
func (l *loader) plan(ctx context.Context, node string) error {
	listed := l.files.Listed
	own, err := readJSON(l.db, loaderKey(node), &l.before)
	if err != nil {
		return err
	}
	l.after = make(map[string]uint64, len(listed))
	l.keep = min(maxEditions, totalEditions/min(max(len(listed), len(l.before), 1), state.MaxOps))
	l.room = max(len(listed), state.MaxOps) + state.MaxOps
	if err := l.readItems(); err != nil {
		return err
	}
	if err := l.markWithheld(ctx); err != nil {
		return err
	}
	if err := l.judgeProject(ctx); err != nil {
		return err
	}
	for i := range l.items {
		it := &l.items[i]
		key := it.Object.Key()
		if it.withheld {
			if serial, ok := l.before[listingKey(key).Name]; ok {
				l.after[listingKey(key).Name] = serial
			}
			continue
		}
		err := l.update(listingKey(key), func(list *listing, name string) (err error) {
			deleted := it.version == 0 && list.latest().Digest != ""
			if it.apply, err = l.decide(ctx, *it, list, name); it.apply && deleted &&
				resource.MustKind(key.Kind).Credential {
				l.revived = append(
					l.revived,
					lint.RevivedCredential.At(
						key, "", "%s was deleted, and is created again because its entry in %s has changed", key,
						it.File,
					),
				)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	if l.inTheWay, err = l.displacedByEdits(); err != nil {
		return err
	}
	if err := l.prune(); err != nil {
		return err
	}
	if err := l.releaseUnlisted(); err != nil {
		return err
	}
	if err := l.write(loaderKey(node), own, l.after); err != nil {
		return err
	}
	return l.forgetNodes(node)
}

// readItems compares the listed resources with the stored ones.
func (l *loader) readItems() error {
	l.listed = make(map[resource.Key]bool, len(l.files.Listed))
	for _, one := range l.files.Listed {
		if err := one.Object.Validate(); err != nil { // for the canonical form
			return fmt.Errorf("%s: %w", one.Object.Key(), resource.ValidationError(err))
		}
		l.listed[one.Object.Key()] = true
	}
	modules := l.writer.Modules.hash(l.files.Listed)
	for _, one := range l.files.Listed {
		rec, _, err := l.db.Get(one.Object.Key())
		if err != nil {
			return err
		}
		it := item{Listed: one, version: rec.Version, owner: resource.ProjectOf(rec.Data)}
		if h, ok := modules[one.Object.Key()]; ok {
			it.digest, it.same = h.digest, maphash.Bytes(h.seed, rec.Data) == h.hash
		} else if it.digest, it.secret, err = digests(one.Object); err != nil {
			return err
		}
		if !it.same {
			if it.version, it.same, err = l.stored(one.Object); err != nil {
				return err
			}
		}
		l.items = append(l.items, it)
	}
	return nil
}

// update lets edit change a listing, and adds the operation that stores it.
func (l *loader) update(key resource.Key, edit func(list *listing, name string) error) error {
	var list listing
	rec, err := readJSON(l.db, key, &list)
	if err != nil {
		return err
	}
	last, keep := list.latest(), l.keep
	if listedAs(key.Name).Kind == projectKind {
		keep = maxEditions
	}
	if err := edit(&list, key.Name); err != nil {
		return err
	}
	if list.latest() != last {
		list.Editions = list.Editions[max(len(list.Editions)-keep, 0):]
	}
	return l.write(key, rec, list)
}

// write adds the operation that replaces a record, unless it has the value already.
func (l *loader) write(key resource.Key, old state.Record, value any) error {
	data, err := json.Marshal(value)
	if err == nil && !bytes.Equal(data, old.Data) {
		l.records = append(l.records, state.Op{Key: key, Data: data, If: state.IfVersion(old.Version)})
	}
	return err
}

// decide reports whether to apply a resource, and records its edition.
func (l *loader) decide(ctx context.Context, it item, list *listing, name string) (apply bool, err error) {
	key := listingKey(listedAs(name))
	public, secret := it.digest, it.secret
	if public == "" {
		if public, secret, err = digests(it.Object); err != nil {
			return false, err
		}
	}
	before := l.before[name]
	i, readable := l.find(key, list, public, secret)
	oldest := before // going back to an edition with a lower serial is a rollback
	if l.age == editedFiles {
		oldest = list.latest().Serial // this node may have missed versions of the project
	}
	if l.age == outdatedFiles {
		if l.after[name] = before; i >= 0 {
			l.after[name] = max(before, list.Editions[i].Serial)
		}
		return false, nil
	}
	if i < 0 || l.mode != RecordOnly && list.Editions[i].Serial < oldest {
		if !readable {
			i = -1 // it may be another node's edition, so it stays
		}
		e := edition{Digest: public}
		if e.Secrets, err = l.seal(ctx, key, secret); err != nil {
			return false, err
		}
		if l.mode == RecordOnly && !it.same && len(list.Editions) > 0 { // another node's edition is in use
			list.Editions, l.after[name] = slices.Insert(list.Editions, 0, e), before
			return false, nil
		}
		list.File, l.after[name] = it.File, list.push(e, i)
		return true, nil
	}
	e := &list.Editions[i]
	l.after[name] = before
	switch {
	case readable:
		l.after[name] = max(e.Serial, before)
		if e.Serial == list.latest().Serial {
			list.File = it.File
			kind, isResource := resource.ByName(listedAs(name).Kind)
			return l.mode == Reloaded && isResource && !kind.Credential, nil
		}
		l.lags = true
	case e.Serial == before:
		// This fails while the keys of a restored backup are missing. The reload that adds them tries again.
		if sealed, err := l.seal(ctx, key, secret); err == nil {
			e.Secrets = sealed
		}
	}
	return false, nil
}

// find returns the index of an edition, or -1. A restore can replace the key that [edition.Secrets] was encrypted
// with. If no edition is known to match, one that may match is returned as not readable: the one that the node
// loaded last, or else the latest.
func (l *loader) find(key resource.Key, list *listing, public, secret string) (index int, readable bool) {
	index = -1
	for i, e := range slices.Backward(list.Editions) {
		if e.Digest != public || (e.Secrets == "") != (secret == "") {
			continue
		}
		if secret == "" {
			return i, true
		}
		if l.writer.Sealer == nil {
			break
		}
		switch plain, err := l.writer.Sealer.Open(key, secretsField, e.Secrets); {
		case err == nil && plain == secret:
			return i, true
		case err != nil && (index < 0 || e.Serial == l.before[key.Name]):
			index = i
		}
	}
	return index, false
}

// secretsField is what [edition.Secrets] is bound to, besides the key of its listing.
const secretsField = "secrets"

func (l *loader) seal(ctx context.Context, key resource.Key, secret string) (string, error) {
	if secret == "" {
		return "", nil
	}
	return l.writer.sealed(ctx)(key, secretsField, "", secret)
}

// release records that the node's files no longer list a resource. If their edition, which has the given serial, was
// the latest, no file defines it any more. The node keeps the serial, so that listing it again counts as an edit.
func (l *loader) release(list *listing, name string, serial uint64) {
	i := slices.IndexFunc(list.Editions, func(e edition) bool { return e.Digest == "" })
	if latest := list.latest(); latest.Digest != "" && latest.Serial == serial {
		serial = list.push(edition{}, i)
	} else if i >= 0 {
		serial = max(serial, list.Editions[i].Serial)
	}
	if len(l.after) < l.room {
		l.after[name] = serial
	}
}

// forgetNodes deletes the records of former members.
func (l *loader) forgetNodes(self string) error {
	return l.db.View(func(r *state.Reader) error {
		for rec, err := range r.List(state.Listed, loaders) {
			_, member, memberErr := r.Get(resource.Key{Kind: state.Member, Name: rec.Key.Name})
			if err := errors.Join(err, memberErr); err != nil {
				return err
			}
			if !member && rec.Key.Name != self && time.Since(rec.UpdatedAt) > joinTime {
				l.records = append(l.records, state.Delete(rec.Key, state.IfVersion(rec.Version)))
			}
		}
		return nil
	})
}

// split returns the changes and the skipped resources.
func (l *loader) split() (changes []Change, skipped []Listed, err error) {
	missing := map[resource.Key]*item{}
	var applied []*item
	for i := range l.items {
		it := &l.items[i]
		if key := it.Object.Key(); it.apply {
			applied = append(applied, it)
		} else if it.version == 0 && !resource.MustKind(key.Kind).Credential {
			missing[key] = it
		}
	}
	for i := 0; i < len(applied); i++ {
		for _, ref := range applied[i].Object.References() {
			if it := missing[ref.Target]; it != nil && !it.apply {
				it.apply, applied = true, append(applied, it)
			}
		}
	}
	for _, it := range l.items {
		mayAdopt := l.age != outdatedFiles && !it.withheld && l.mayTake(it.owner)
		adopts := mayAdopt && it.version != 0 && it.owner != l.files.Project
		if !it.same && !it.apply && !it.withheld {
			skipped = append(skipped, it.Listed)
		}
		switch {
		case it.apply && (!it.same || it.Recheck || it.owner != l.files.Project):
			changes = append(changes, Change{Object: it.Object, Adopt: adopts})
		case adopts:
			c, err := l.adoption(it.Object.Key())
			if err != nil {
				return nil, nil, err
			}
			changes = append(changes, c)
		case it.same && it.Recheck:
			obj := resource.InProject(it.Object, it.owner)
			changes = append(changes, Change{Object: obj, If: state.IfVersion(it.version)})
		}
	}
	return append(changes, l.removals...), skipped, nil
}
