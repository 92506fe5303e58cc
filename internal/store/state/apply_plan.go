package state

import (
	"bytes"
	"slices"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// plan computes a command's effects on top of tx, without writing. [DB.CheckOps] discards the plan, and Apply writes it
// if there are no failures, so the two always agree.
//
// Operations run in order on a copy, and each sees the effects of earlier ones. References, claims and deletions of
// resources in use are checked once, against the command's final state. Two routes can therefore swap paths, and a
// service can be deleted together with its routes.
type plan struct {
	tx          *bolt.Tx
	version     uint64 // the version that changed resources get
	now         time.Time
	effectByKey map[resource.Key]*effect
	effects     []*effect // the values of effectByKey, in insertion order
	results     []OpResult
	failures    []failure
	clusterID   string
	claimed     map[string]*effect         // maps a claim key to the first effect that claims it
	referrers   map[resource.Key][]*effect // maps a resource to the effects that refer to it
}

// effect holds the value of one resource before and after a command.
type effect struct {
	key           resource.Key
	old, new      *storedValue         // nil if the resource does not exist
	validatedRefs []resource.Reference // new.refs with the fingerprints seen at validation; nil without a put
	opIndex       int                  // index of the last operation on the resource
	// pending and revalidated are [Op.Pending] and [Op.Revalidated] of that operation.
	pending     Pending
	revalidated bool
}

// failure is the error of one operation.
type failure struct {
	op  int
	key resource.Key
	err error
}

func (e *effect) changed() bool { return !equalStored(e.old, e.new) }

// newPlan computes the effects of changes, which make up the command at the given log index, without writing them. It
// returns only database errors. Rejected operations are recorded in the plan's failures field.
func newPlan(tx *bolt.Tx, m *meta, changes []change, index uint64, now time.Time) (*plan, error) {
	p := &plan{tx: tx, version: m.version(index), now: now, effectByKey: map[resource.Key]*effect{}}

	for i, c := range changes {
		if err := p.addChange(i, c, m.clusterID); err != nil {
			return nil, err
		}
	}

	if err := p.addExpiredDeletions(); err != nil {
		return nil, err
	}
	if err := p.dropObsoletePendingSchemas(); err != nil {
		return nil, err
	}

	for _, e := range p.effects {
		if !e.changed() {
			continue
		}
		if err := p.checkLinks(e); err != nil {
			return nil, err
		}
	}

	slices.SortStableFunc(p.failures, func(a, b failure) int { return a.op - b.op })
	return p, nil
}

// addChange adds c, the command's change number i, to the plan. currentClusterID is "" if the cluster has no ID yet. A
// rejected change is recorded in p.failures, and only database errors are returned.
func (p *plan) addChange(i int, c change, currentClusterID string) error {
	if err := c.check(); err != nil {
		p.addFailure(i, c.key, err)
		p.results = append(p.results, OpResult{})
		return nil
	}
	if !c.typ.isClusterWide() {
		return p.addOperation(i, c)
	}

	// A cluster-wide change is not an Op, so it has no result.
	if c.typ == setClusterID && currentClusterID != "" && currentClusterID != c.clusterID {
		p.addFailure(
			i,
			c.key,
			resource.Errorf(resource.Conflict, "the cluster already has an id: %s", currentClusterID),
		)
	}
	p.clusterID = c.clusterID
	return nil
}

func (p *plan) addFailure(op int, key resource.Key, err error) {
	p.failures = append(p.failures, failure{op: op, key: key, err: err})
}

// ensureEffect returns the plan's entry for the resource at key, loading the resource on first use. An expired resource
// starts out as deleted.
func (p *plan) ensureEffect(key resource.Key) (*effect, error) {
	if e, ok := p.effectByKey[key]; ok {
		return e, nil
	}

	s, err := getStored(p.tx, key)
	if err != nil {
		return nil, err
	}

	e := &effect{key: key, old: s, new: s}
	if s != nil && s.expired(p.now) {
		e.new = nil
	}
	p.effectByKey[key] = e
	p.effects = append(p.effects, e)
	return e, nil
}

// addOperation applies c, the command's operation number i, to the plan, and appends its result. A failed condition is
// recorded in p.failures, and only database errors are returned.
func (p *plan) addOperation(i int, c change) error {
	effect, err := p.ensureEffect(c.key)
	if err != nil {
		return err
	}

	if problem := c.cond.check(c.key, effect.new); problem != nil {
		p.addFailure(i, c.key, problem)
	} else if c.typ == deleteResource && effect.new == nil {
		p.addFailure(i, c.key, resource.Errorf(resource.NotFound, "%s", resource.MissingText(c.key)))
	}
	if c.typ == incrementResource {
		if c, err = c.incremented(effect.new); err != nil {
			p.addFailure(i, c.key, err)
		}
	}

	var result OpResult
	switch c.typ {
	case requireResource: // only a condition, so nothing is written
		p.results = append(p.results, effect.unchangedResult())
		return nil
	case deleteResource:
		result = OpResult{Key: c.key}
		result.Changed = effect.new != nil
		result.Version = p.version
		effect.new = nil
		effect.validatedRefs = nil
	default:
		result = p.putData(effect, c)
	}

	effect.opIndex = i
	effect.pending = c.pending
	effect.revalidated = c.revalidated
	p.results = append(p.results, result)
	return nil
}

// unchangedResult returns the result of an operation that leaves the resource as it is.
func (e *effect) unchangedResult() OpResult {
	result := OpResult{Key: e.key}
	if e.new != nil {
		result.Version = e.new.version
		result.Record = e.new.record(e.key)
	}
	return result
}

// putData applies a put or an increment to e. A resource whose data stays the same keeps its version.
func (p *plan) putData(e *effect, c change) (result OpResult) {
	e.validatedRefs = c.refs
	if e.new != nil && bytes.Equal(e.new.data, c.data) {
		return e.unchangedResult()
	}

	next := &storedValue{
		created:     p.now.UnixNano(),
		updated:     p.now.UnixNano(),
		version:     p.version,
		data:        c.data,
		refs:        withoutFingerprints(c.refs),
		claims:      c.claims,
		fingerprint: c.fingerprint,
		expires:     c.expires,
	}
	if e.new != nil {
		next.created = e.new.created
	}

	result.Created = e.new == nil
	result.Changed = true
	result.Version = p.version
	result.Record = next.record(c.key)
	e.new = next
	return result
}

// incremented returns a copy of c whose data is the document after the increment. It increments the stored document s,
// or the initial value in c.data if s is nil.
func (c change) incremented(s *storedValue) (change, error) {
	if s != nil {
		c.data = s.data
		c.expires = s.expires
	}
	data, err := c.increment.AddTo(c.data)
	if err == nil {
		c.data = data
	}
	return c, err
}

// check returns an error if the condition does not hold for s, which may be nil.
func (c Condition) check(key resource.Key, s *storedValue) error {
	switch {
	case c.Mode == Absent && s != nil:
		return resource.Errorf(resource.PreconditionFailed, "%s already exists: %s", key.Kind, key.Name)
	case (c.Mode == Present || c.Mode == AtVersion) && s == nil:
		return resource.Errorf(resource.PreconditionFailed, "%s does not exist: %s", key.Kind, key.Name)
	case c.Mode == AtVersion && s.version != c.Version:
		return resource.Errorf(
			resource.PreconditionFailed, "%s %s is at version %d, not %d", key.Kind, key.Name, s.version, c.Version,
		)
	}
	return nil
}

// checkLinks checks a resource's references, claims (values that must be unique) and fingerprints against the command's
// final state. It records violations in p.failures, and returns only database errors.
func (p *plan) checkLinks(e *effect) error {
	if e.new == nil {
		return p.checkUnused(e)
	}

	for _, r := range e.new.refs {
		exists, err := p.exists(r.Target)
		if err != nil {
			return err
		}
		// If this command deletes the target, checkUnused reports the error for that deletion instead.
		if t := p.effectByKey[r.Target]; !exists && (t == nil || t.old == nil) {
			text := resource.MissingText(r.Target)
			p.addFailure(e.opIndex, e.key, &resource.FieldError{
				Field: r.Field, Problem: text, Value: r.Target.Name, Sentence: text, Missing: r.Target,
			})
		}
	}

	p.checkClaims(e)
	if err := p.checkPendingSchema(e); err != nil {
		return err
	}
	return p.checkFingerprints(e)
}

// exists reports whether a resource exists after the command.
func (p *plan) exists(key resource.Key) (bool, error) {
	if e, ok := p.effectByKey[key]; ok {
		return e.new != nil, nil
	}
	kind := p.tx.Bucket(bucketResources).Bucket([]byte(key.Kind))
	return kind != nil && kind.Get(itemKey(key)) != nil, nil
}

// apply writes the plan's effects to the transaction, and updates the indexes of references, claims and expiry times.
func (p *plan) apply() error {
	// Remove all old index entries first, because resources may exchange claims.
	for _, e := range p.effects {
		if e.changed() && e.old != nil {
			if err := removeFromIndexes(p.tx, e.key, e.old); err != nil {
				return err
			}
		}
	}

	var written []*effect
	for _, e := range p.effects {
		if !e.changed() {
			continue
		}
		bucket, err := p.tx.Bucket(bucketResources).CreateBucketIfNotExists([]byte(e.key.Kind))
		if err != nil {
			return err
		}
		if e.new == nil {
			if err := bucket.Delete(itemKey(e.key)); err != nil {
				return err
			}
			continue
		}
		if err := bucket.Put(itemKey(e.key), e.new.encode()); err != nil {
			return err
		}
		written = append(written, e)
	}
	return addAllToIndexes(p.tx, written)
}

// getStored reads a resource, including its references and claims. It returns nil if the resource does not exist.
func getStored(tx *bolt.Tx, key resource.Key) (*storedValue, error) {
	kindBucket := tx.Bucket(bucketResources).Bucket([]byte(key.Kind))
	if kindBucket == nil {
		return nil, nil
	}
	value := kindBucket.Get(itemKey(key))
	if value == nil {
		return nil, nil
	}

	s, err := decodeStored(value, withLinks)
	if err != nil {
		return nil, damagedError(key, err)
	}
	return s, nil
}
