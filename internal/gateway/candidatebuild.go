package gateway

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// storedCandidates is the builder's copy of the stored candidates.
type storedCandidates struct {
	all    []*storedCandidate
	keys   map[resource.Key]bool // of their operations
	moved  bool                  // whether they differ from those of the table
	rewind time.Time             // until when the store keeps previous values for them
}

// storedCandidate is one of them.
type storedCandidate struct {
	record  *candidate.Record
	ops     []state.Op
	overlay *overlay.Overlay
	tally   *candidate.Tally
	stale   error // set once a resource that it replaces has changed, or it has failed to compile
}

// readCandidates reads the stored candidates. One that is unreadable must not block other changes.
func (b *builder) readCandidates(r *state.Reader) error {
	before, logger := b.stored.all, b.gateway.Scripts.Events.Watch(b.gateway.options.Load().Logger)
	b.stored.all = nil
	b.stored.keys = map[resource.Key]bool{}
	b.stored.moved = true
	stored, err := change.Candidates(r)
	if err != nil {
		logger.Error("ignoring the candidates: they cannot be read", zap.Error(err))
	}
	for _, c := range stored {
		var t *storedCandidate
		if i := slices.IndexFunc(before, func(t *storedCandidate) bool { return t.record.ID == c.ID }); i >= 0 {
			t = before[i]
		} else if t, err = newStoredCandidate(c.Record); err != nil {
			logger.Error("ignoring the candidate: it cannot be read", zap.Error(err))
			continue
		}
		if b.table == nil {
			t.tally.Restarted()
		}
		t.record, b.stored.all = c.Record, append(b.stored.all, t)
		for _, op := range t.ops {
			b.stored.keys[op.Key] = true
		}
		if err := t.check(r); err != nil {
			return err
		}
	}
	return nil
}

func newStoredCandidate(record *candidate.Record) (t *storedCandidate, err error) {
	t = &storedCandidate{tally: candidate.NewTally()}
	if t.ops, err = change.Operations(record); err == nil {
		t.overlay, err = overlay.New(t.ops, record.Began)
	}
	return t, err
}

// check marks the candidate as stale if one of its resources has changed.
func (t *storedCandidate) check(r *state.Reader) error {
	for _, op := range t.ops {
		rec, found, err := r.Get(op.Key)
		if err != nil {
			return err
		}
		existed := op.If.Mode == state.AtVersion
		changed := found != existed || (found && rec.Version != op.If.Version)
		if t.stale == nil && changed {
			t.stale = fmt.Errorf("%s has changed since the candidate was made", op.Key)
		}
	}
	return nil
}

// untilOver returns a context that also ends when the first of the running candidates does.
func (b *builder) untilOver(ctx context.Context) (context.Context, context.CancelFunc) {
	var first time.Time
	for _, t := range b.table.Candidates() {
		ends := t.Record.Ends
		willEnd := t.Runs() && !ends.IsZero()
		if willEnd && (first.IsZero() || ends.Before(first)) {
			first = ends
		}
	}
	if first.IsZero() {
		return ctx, func() {}
	}
	return context.WithDeadline(ctx, first)
}

// replayGrace is how long after the end of a rehearsal its last replays can read the state of their requests.
const replayGrace = 2 * time.Minute

// candidates returns the candidates beside the table next, or nil.
func (b *builder) candidates(next *Table) *tableCandidates {
	all := &tableCandidates{running: map[string]*Candidate{}}
	rewind := time.Time{}
	for _, c := range b.stored.all {
		t := b.candidate(c, next, all.running)
		all.all = append(all.all, t)
		if t.Runs() {
			all.running[c.record.Namespace] = t
		}
		if until := c.record.Ends.Add(replayGrace); c.record.Mode == candidate.Rehearsal && until.After(rewind) {
			rewind = until
		}
	}
	if !rewind.Equal(b.stored.rewind) {
		b.stored.rewind = rewind
		b.db.AllowRewind(rewind)
	}
	for _, old := range b.table.Candidates() {
		if !slices.ContainsFunc(b.stored.all, func(c *storedCandidate) bool {
			return c.overlay == old.Overlay && c.record.Aborted == "" && c.stale == nil
		}) {
			old.Overlay.End()
		}
	}
	b.announceCanaries(all.running)
	if len(all.all) == 0 {
		return nil
	}
	return all
}

// candidate compiles one candidate. running are the older ones.
func (b *builder) candidate(c *storedCandidate, next *Table, running map[string]*Candidate) *Candidate {
	t := &Candidate{
		Record: c.record, Tally: c.tally, Overlay: c.overlay, Problem: c.stale, Outdated: c.stale != nil, db: b.db,
	}
	if t.Record.Over(time.Now()) {
		return t
	}
	// Candidates can overlap if they began at the same time. The namespace "" stands for all namespaces.
	overlaps := running[""] != nil || (c.record.Namespace == "" && len(running) > 0)
	if t.Problem == nil && overlaps {
		t.Problem = errors.New("another candidate covers the same requests")
	}
	if t.Problem == nil {
		t.table, t.Problem = b.overlay(c, next)
	}
	if t.Problem == nil {
		t.findServiceModules(next)
	}
	c.stale, t.Outdated = t.Problem, t.Problem != nil // it must not resume after it was reported as broken
	if before := b.table.Candidate(c.record.ID); t.Problem != nil && (before == nil || before.Problem == nil) {
		b.gateway.reportIgnored(c.record, next.Index, t.Problem)
	}
	return t
}

// reportIgnored marks a candidate as failing until it ends. The table at index, which ignores it, is not in use yet.
func (g *Gateway) reportIgnored(record *candidate.Record, index uint64, problem error) {
	subject := event.Subject{Namespace: record.Namespace, Task: "candidate", Name: record.ID}
	g.Scripts.Events.Watch(g.options.Load().Logger).Warn(
		"ignoring the candidate: it conflicts with the current resources", zap.Error(problem),
		event.StateWhile(subject, func() bool {
			t := g.table.Load()
			if t == nil || t.Index < index {
				return true
			}
			c := t.Candidate(subject.Name)
			return c != nil && !c.Record.Over(time.Now())
		}),
	)
}

// overlay compiles the table that the operations of a candidate would produce.
func (b *builder) overlay(c *storedCandidate, live *Table) (*Table, error) {
	over := &builder{
		gateway:    b.gateway,
		bundles:    b.bundles,
		namespaces: maps.Clone(b.namespaces),
		dirty:      map[string]bool{},
		domains:    maps.Clone(b.domains),
	}
	if err := over.stage(c); err != nil {
		return nil, err
	}
	t := &Table{Index: live.Index, Namespaces: maps.Clone(live.Namespaces), Domains: live.Domains}
	if over.moved {
		var err error
		if t.Domains, err = router.NewDomains(over.domains); err != nil {
			return nil, err
		}
	}
	for name := range over.dirty {
		objs := over.namespaces[name]
		if objs == nil || objs.namespace == nil {
			delete(t.Namespaces, name)
			continue
		}
		n, err := b.compile(objs, live.Namespaces[name])
		if err != nil {
			return nil, fmt.Errorf("namespace %s: %w", name, err)
		}
		for _, s := range n.Services {
			if shared, _ := live.Service(name, s.Resource.Name); s != shared {
				s.BelongTo(c.record.ID, c.overlay)
			}
		}
		t.Namespaces[name] = n
	}
	return t, nil
}

// stage applies the operations of a candidate to a builder that shares its resources with the live one. A service whose
// credentials it changes is compiled again, because health checks have no request that could select the value.
func (b *builder) stage(c *storedCandidate) error {
	own := func(name string) {
		if !b.dirty[name] && b.namespaces[name] != nil {
			b.namespaces[name] = b.namespaces[name].clone()
		}
	}
	for name, objs := range b.namespaces {
		if !c.overlay.ChangesAny(name, "secret") {
			continue
		}
		for _, s := range objs.services {
			if slices.ContainsFunc(upstream.CredentialKeys(s), c.overlay.Changes) {
				own(name)
				b.objects(name).services[s.Name] = new(*s)
			}
		}
	}
	for _, op := range c.ops {
		if op.Only || !Routed(op.Key.Kind) {
			continue
		}
		if op.Key.Kind == "namespace" {
			own(op.Key.Name)
		} else if op.Key.Kind != "domain" {
			own(op.Key.Namespace)
		}
		if op.Delete {
			b.remove(op.Key)
		} else if err := b.put(state.Record{Key: op.Key, Data: op.Data}); err != nil {
			return err
		}
	}
	return nil
}

// clone is a copy whose resources can be replaced.
func (o *objects) clone() *objects {
	return &objects{
		namespace: o.namespace,
		services:  maps.Clone(o.services),
		modules:   maps.Clone(o.modules),
		routes:    maps.Clone(o.routes),
	}
}
