package change

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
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
	mode LoadMode
	keep int // editions of each resource
	room int // for serials in after
	// before and after have the serials that the node loaded last time and this time, by listing name.
	before, after map[string]uint64
	items         []item
	records       []state.Op
	// warnings about deleted credentials that are applied again, and about withheld resources
	revived   lint.Findings
	withholds bool // whether there are any
}

// item is the decision about one resource.
type item struct {
	Listed
	digest   string // of a module, if it is known
	version  uint64 // of the stored resource
	same     bool   // whether that equals the listed one
	apply    bool
	withheld bool // see [loader.markWithheld]
}

func loaderKey(node string) resource.Key {
	return resource.Key{Kind: state.Listed, Namespace: loaders, Name: node}
}

// plan fills items and records.
func (l *loader) plan(ctx context.Context, node string, listed []Listed) error {
	own, err := readJSON(l.db, loaderKey(node), &l.before)
	if err != nil {
		return err
	}
	l.after = make(map[string]uint64, len(listed))
	l.keep = min(maxEditions, totalEditions/min(max(len(listed), len(l.before), 1), state.MaxOps))
	l.room = max(len(listed), state.MaxOps) + state.MaxOps
	for _, one := range listed {
		if err := one.Object.Validate(); err != nil { // for the canonical form
			return fmt.Errorf("%s: %w", one.Object.Key(), resource.ValidationError(err))
		}
	}
	modules := l.writer.Modules.hash(listed)
	for _, one := range listed {
		it := item{Listed: one}
		if h, ok := modules[one.Object.Key()]; ok {
			rec, _, _ := l.db.Get(one.Object.Key()) // errors recur below
			it.digest, it.version, it.same = h.digest, rec.Version, maphash.Bytes(h.seed, rec.Data) == h.hash
		}
		if !it.same {
			if it.version, it.same, err = l.stored(one.Object); err != nil {
				return err
			}
		}
		l.items = append(l.items, it)
	}
	if err := l.markWithheld(ctx); err != nil {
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
	for _, name := range slices.Sorted(maps.Keys(l.before)) {
		if _, listed := l.after[name]; !listed {
			if err := l.update(
				resource.Key{Kind: state.Listed, Namespace: listings, Name: name}, l.release,
			); err != nil {
				return err
			}
		}
	}
	if err := l.write(loaderKey(node), own, l.after); err != nil {
		return err
	}
	return l.forgetNodes(node)
}

// update lets edit change a listing, and adds the operation that stores it.
func (l *loader) update(key resource.Key, edit func(list *listing, name string) error) error {
	var list listing
	rec, err := readJSON(l.db, key, &list)
	if err != nil {
		return err
	}
	latest := list.latest()
	if err := edit(&list, key.Name); err != nil {
		return err
	}
	if list.latest() != latest {
		list.Editions = list.Editions[max(len(list.Editions)-l.keep, 0):]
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
	key := listingKey(it.Object.Key())
	public, secret := it.digest, ""
	if public == "" {
		if public, secret, err = digests(it.Object); err != nil {
			return false, err
		}
	}
	before := l.before[name]
	i, readable := l.find(key, list, public, secret)
	if i < 0 || l.mode != RecordOnly && list.Editions[i].Serial < before {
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
			return l.mode == Reloaded && !resource.MustKind(it.Object.Key().Kind).Credential, nil
		}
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

// release records that the node's files no longer list a resource. If they had its latest edition, no file defines
// it any more. The node keeps the serial, so that listing the resource again counts as an edit.
func (l *loader) release(list *listing, name string) error {
	serial := l.before[name]
	i := slices.IndexFunc(list.Editions, func(e edition) bool { return e.Digest == "" })
	if latest := list.latest(); latest.Digest != "" && latest.Serial == serial {
		serial = list.push(edition{}, i)
	} else if i >= 0 {
		serial = max(serial, list.Editions[i].Serial)
	}
	if len(l.after) < l.room {
		l.after[name] = serial
	}
	return nil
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
func (l *loader) split() (changes []Change, skipped []Listed) {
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
		switch {
		case it.same && !it.Recheck:
		case it.apply:
			changes = append(changes, Change{Object: it.Object})
		case it.same:
			changes = append(changes, Change{Object: it.Object, If: state.IfVersion(it.version)})
		case !it.withheld:
			skipped = append(skipped, it.Listed)
		}
	}
	return changes, skipped
}
