package revocation

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// storedRecord is the data of a [state.Revocation]. There is one for each resource that has lost a grant.
type storedRecord struct {
	// Digests are those of the grants, separated by spaces, and encrypted. The grant of a consumer has no digest, so
	// its record only has to exist.
	Digests string `json:"digests,omitempty"`
	// ClientCA and ClientCRL are those of a domain when it last got its lists by hand.
	ClientCA  string `json:"clientCA,omitempty"`
	ClientCRL string `json:"clientCRL,omitempty"`
}

// digestsField is the field name to which the ciphertext of [storedRecord.Digests] is bound.
const digestsField = "digests"

func recordKey(holder resource.Key) resource.Key {
	return resource.Key{Kind: state.Revocation, Namespace: holder.Namespace, Name: holder.Kind + "/" + holder.Name}
}

// holderOf is the inverse of [recordKey].
func holderOf(record resource.Key) resource.Key {
	kind, name, _ := strings.Cut(record.Name, "/")
	return resource.Key{Kind: kind, Namespace: record.Namespace, Name: name}
}

// record is a decoded [storedRecord].
type record struct {
	version      uint64 // 0 if it is not stored yet
	grants       map[grant]bool
	lists        *resource.Domain // see [listsOf]
	isUnreadable bool             // its encryption key is missing, so its grants are unknown
	isEdited     bool
}

// recordSet has records by the resources that have lost the grants.
type recordSet map[resource.Key]*record

// readRecords reads the records of the resources for which isWanted holds.
func (k Keeper) readRecords(isWanted func(resource.Key) bool) (recordSet, error) {
	var wanted []state.Record
	err := k.DB.View(func(r *state.Reader) error {
		for rec, err := range r.List(state.Revocation, "") {
			if err != nil {
				return err
			}
			if isWanted(holderOf(rec.Key)) {
				wanted = append(wanted, rec)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return decodeRecords(wanted, k.Sealer)
}

func decodeRecords(stored []state.Record, sealer Sealer) (recordSet, error) {
	set := make(recordSet, len(stored))
	for _, rec := range stored {
		var data storedRecord
		if err := json.Unmarshal(rec.Data, &data); err != nil {
			return nil, fmt.Errorf("stored %s: %w", rec.Key, err)
		}

		holder := holderOf(rec.Key)
		decoded := &record{version: rec.Version, grants: map[grant]bool{}}
		set[holder] = decoded
		decoded.lists = listsOf(&resource.Domain{ClientCA: data.ClientCA, ClientCRL: data.ClientCRL})
		if holder.Kind == "consumer" {
			decoded.grants[grant{scope: holder}] = true
		}
		if data.Digests == "" {
			continue
		}

		digests, ok := decrypt(sealer, rec.Key, digestsField, data.Digests)
		decoded.isUnreadable = !ok
		for digest := range strings.FieldsSeq(digests) {
			decoded.grants[grant{scope: scopeOf(holder), digest: digest}] = true
		}
	}
	return set, nil
}

// recordOf returns the record of a resource, and adds an empty one if there is none.
func (s recordSet) recordOf(holder resource.Key) *record {
	if s[holder] == nil {
		s[holder] = &record{grants: map[grant]bool{}}
	}
	return s[holder]
}

// add records that a resource has lost a grant.
func (s recordSet) add(holder resource.Key, g grant) {
	rec := s.recordOf(holder)
	rec.isEdited = rec.isEdited || !rec.grants[g]
	rec.grants[g] = true
}

// lift removes some grants from all records, because a key may return under another name.
func (s recordSet) lift(isLifted map[grant]bool) {
	for _, rec := range s {
		before := len(rec.grants)
		maps.DeleteFunc(rec.grants, func(g grant, _ bool) bool { return isLifted[g] })
		rec.isEdited = rec.isEdited || len(rec.grants) < before
	}
}

// clear empties the record of a resource, if it has one.
func (s recordSet) clear(holder resource.Key) {
	if rec := s[holder]; rec != nil {
		clear(rec.grants)
		rec.lists = nil
		rec.isEdited = true
	}
}

// ops returns the operations that store the edited records.
func (s recordSet) ops(ctx context.Context, sealer Sealer) (ops []state.Op, _ error) {
	for holder, rec := range s {
		if !rec.isEdited {
			continue
		}

		isEmpty := len(rec.grants) == 0 && rec.lists == nil
		op := state.Op{Key: recordKey(holder), If: state.IfVersion(rec.version), Delete: isEmpty}
		if op.Delete {
			if rec.version != 0 {
				ops = append(ops, op)
			}
			continue
		}

		var err error
		op.Data, err = rec.encode(ctx, op.Key, sealer)
		switch {
		case err == nil:
			ops = append(ops, op)
		// A node that lacks the cluster's encryption key must still be able to revoke. The history has the change.
		case resource.CodeOf(err) != resource.Conflict:
			return nil, err
		}
	}
	return ops, nil
}

func (r *record) encode(ctx context.Context, key resource.Key, sealer Sealer) (_ []byte, err error) {
	var digests []string
	for g := range r.grants {
		digests = append(digests, g.digest)
	}
	slices.Sort(digests)

	var data storedRecord
	if r.lists != nil {
		data = storedRecord{ClientCA: r.lists.ClientCA, ClientCRL: r.lists.ClientCRL}
	}
	if plain := strings.Join(digests, " "); plain != "" {
		if data.Digests, err = sealer.Seal(ctx, key, digestsField, plain); err != nil {
			return nil, err
		}
	}
	return json.Marshal(data)
}
