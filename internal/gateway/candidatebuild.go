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

// storedCandidates is the builder's copy of the stored candidates. A candidate is a change under test: a rehearsal
// replays live requests against it, and a canary serves it to a share of them. Its overlay has its changes to the
// resources that are not part of routing tables, such as secrets.
type storedCandidates struct {
	all         []*storedCandidate
	changedKeys map[resource.Key]bool // the resources that their operations change
	changed     bool                  // whether they differ from those of the table
	rewindUntil time.Time             // until when the store keeps previous values for them
}

// storedCandidate is one stored candidate, with the state that outlives tables.
type storedCandidate struct {
	record  *candidate.Record
	ops     []state.Op
	overlay *overlay.Overlay
	tally   *candidate.Tally
	problem error // why it can never run again: a resource that it replaces has changed, or it has failed to compile
}

// readCandidates replaces b.candidates.all with the candidates in the store. Those that it already knows keep their
// counts. An unreadable candidate is only logged, because it must not block other changes.
func (b *builder) readCandidates(r *state.Reader) error {
	previous := b.candidates.all
	logger := b.gateway.Scripts.Events.RecordingLogger(b.gateway.options.Load().Logger)
	b.candidates.all = nil
	b.candidates.changedKeys = map[resource.Key]bool{}
	b.candidates.changed = true

	stored, err := change.Candidates(r)
	if err != nil {
		logger.Error("ignoring the candidates: they cannot be read", zap.Error(err))
	}

	for _, entry := range stored {
		cand, err := reuseOrNewCandidate(previous, entry.Record)
		if err != nil {
			logger.Error("ignoring the candidate: it cannot be read", zap.Error(err))
			continue
		}

		// Without a table, the node has just started, and so has lost what it had counted for the candidate.
		if b.table == nil {
			cand.tally.MarkRestarted()
		}
		cand.record = entry.Record
		b.candidates.all = append(b.candidates.all, cand)
		for _, op := range cand.ops {
			b.candidates.changedKeys[op.Key] = true
		}
		if err := cand.markIfConflicting(r); err != nil {
			return err
		}
	}
	return nil
}

// reuseOrNewCandidate returns the candidate in known that has the record's ID, or else a new one.
func reuseOrNewCandidate(known []*storedCandidate, record *candidate.Record) (*storedCandidate, error) {
	for _, cand := range known {
		if cand.record.ID == record.ID {
			return cand, nil
		}
	}

	cand, err := newStoredCandidate(record)
	for _, earlier := range known {
		if earlier.record.IsRehearsalOf(record) {
			cand.tally.InheritBaseline(earlier.tally)
		}
	}
	return cand, err
}

func newStoredCandidate(record *candidate.Record) (cand *storedCandidate, err error) {
	cand = &storedCandidate{tally: candidate.NewTally()}
	if cand.ops, err = change.CandidateOps(record); err == nil {
		cand.overlay, err = overlay.New(cand.ops, record.Began)
	}
	return cand, err
}

// markIfConflicting sets c.problem if a resource that the candidate changes is no longer as the candidate has found it.
// The error is one of reading the store.
func (c *storedCandidate) markIfConflicting(r *state.Reader) error {
	for _, op := range c.ops {
		rec, found, err := r.Get(op.Key)
		if err != nil {
			return err
		}

		// The condition of an operation records the state in which the candidate has found the resource.
		existed := op.If.Mode == state.AtVersion
		changed := found != existed || (found && rec.Version != op.If.Version)
		if c.problem == nil && changed {
			c.problem = fmt.Errorf("%s has changed since the candidate was made", op.Key)
		}
	}
	return nil
}

// untilCandidateEnds returns a context that also ends when the first of the running candidates does.
func (b *builder) untilCandidateEnds(ctx context.Context) (context.Context, context.CancelFunc) {
	var first time.Time
	for _, cand := range b.table.Candidates() {
		ends := cand.Record.Ends
		willEnd := cand.GetsRequests() && !ends.IsZero()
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

// compileCandidates compiles the stored candidates on top of next, the table that is about to replace b.table. It
// returns nil if there are none. It also ends the overlay of each candidate that no longer runs, so that requests which
// are still open stop seeing that candidate's resources.
func (b *builder) compileCandidates(next *Table) *tableCandidates {
	result := &tableCandidates{running: map[string]*Candidate{}, byToken: map[string]*Candidate{}}
	for _, stored := range b.candidates.all {
		cand := b.compileCandidate(stored, next, result.running)
		result.all = append(result.all, cand)
		if cand.GetsRequests() {
			result.running[stored.record.Namespace] = cand
		}
		if cand.GetsRequests() && stored.record.TokenHash != "" {
			result.byToken[stored.record.TokenHash] = cand
		}
	}

	b.updateRewindDeadline()
	b.endStoppedOverlays()
	b.announceCanaries(result.running)
	if len(result.all) == 0 {
		return nil
	}
	return result
}

// updateRewindDeadline makes the store keep previous values for as long as the replays of a rehearsal can run, because
// they read the store as it was at the time of their request.
func (b *builder) updateRewindDeadline() {
	var latest time.Time
	for _, stored := range b.candidates.all {
		until := stored.record.Ends.Add(replayGrace)
		if stored.record.Mode == candidate.Rehearsal && until.After(latest) {
			latest = until
		}
	}

	if !latest.Equal(b.candidates.rewindUntil) {
		b.candidates.rewindUntil = latest
		b.db.AllowRewindUntil(latest)
	}
}

// endStoppedOverlays ends the overlay of each candidate of b.table that is gone, was aborted or has a problem.
func (b *builder) endStoppedOverlays() {
	for _, old := range b.table.Candidates() {
		stillRuns := slices.ContainsFunc(b.candidates.all, func(c *storedCandidate) bool {
			return c.overlay == old.Overlay && c.record.Aborted == "" && c.problem == nil
		})
		if !stillRuns {
			old.Overlay.End()
		}
	}
}

// compileCandidate compiles one candidate on top of the table next. running holds the older candidates that get
// requests, by namespace. The result has no table if the candidate has ended or has a problem. A new problem is logged,
// and kept in stored.problem.
func (b *builder) compileCandidate(stored *storedCandidate, next *Table, running map[string]*Candidate) *Candidate {
	cand := &Candidate{
		Record:     stored.record,
		Tally:      stored.tally,
		Overlay:    stored.overlay,
		TableError: stored.problem,
		IsBroken:   stored.problem != nil,
		db:         b.db,
	}
	if cand.Record.HasEndedBy(time.Now()) {
		return cand
	}

	// Candidates can overlap if they began at the same time. The namespace "" stands for all namespaces.
	overlaps := running[""] != nil || (stored.record.Namespace == "" && len(running) > 0)
	if cand.TableError == nil && overlaps {
		cand.TableError = errors.New("another candidate covers the same requests")
	}
	if cand.TableError == nil {
		cand.table, cand.TableError = b.compileOverlay(stored, next)
	}
	if cand.TableError == nil {
		cand.findServiceModules(next)
	}

	// A candidate must not resume after it has been reported as broken.
	stored.problem = cand.TableError
	cand.IsBroken = cand.TableError != nil
	before := b.table.Candidate(stored.record.ID)
	wasReported := before != nil && before.TableError != nil
	if cand.TableError != nil && !wasReported {
		b.gateway.reportIgnored(stored.record, next.Index, cand.TableError)
	}
	return cand
}

// reportIgnored logs that a candidate is ignored, and marks it as a failing task until it ends. index is that of the
// first table that ignores it, which is not in use yet.
func (g *Gateway) reportIgnored(record *candidate.Record, index uint64, problem error) {
	subject := event.Subject{Namespace: record.Namespace, Task: "candidate", Name: record.ID}
	stillExists := func() bool {
		t := g.table.Load()
		if t == nil || t.Index < index { // the table that has the candidate is not in use yet
			return true
		}
		c := t.Candidate(subject.Name)
		return c != nil && !c.Record.HasEndedBy(time.Now())
	}
	g.Scripts.Events.RecordingLogger(g.options.Load().Logger).Warn(
		"ignoring the candidate: it conflicts with the current resources", zap.Error(problem),
		event.SubjectStateField(subject, stillExists),
	)
}

// compileOverlay compiles the table that the operations of a candidate would produce. It shares the namespaces that the
// candidate does not change with the live table.
func (b *builder) compileOverlay(c *storedCandidate, live *Table) (*Table, error) {
	staged := &builder{
		gateway:         b.gateway,
		bundles:         b.bundles,
		namespaces:      maps.Clone(b.namespaces),
		dirtyNamespaces: map[string]bool{},
		domains:         maps.Clone(b.domains),
	}
	if err := staged.applyCandidate(c); err != nil {
		return nil, err
	}

	table := &Table{Index: live.Index, Namespaces: maps.Clone(live.Namespaces), Domains: live.Domains}
	if staged.domainsChanged {
		var err error
		if table.Domains, err = router.NewDomains(staged.domains); err != nil {
			return nil, err
		}
		// Another namespace may have got one of the candidate's hosts since it began.
		for tie := range router.NewTies(live.Domains, table.Domains) {
			if !tie.Rival.IsNew {
				return nil, fmt.Errorf("%s now has the host %s", tie.Rival.Domain.Key(), tie.Rival.Pattern())
			}
		}
	}

	for name := range staged.dirtyNamespaces {
		objs := staged.namespaces[name]
		if objs == nil || objs.namespace == nil { // the candidate deletes the namespace
			delete(table.Namespaces, name)
			continue
		}

		compiled, err := b.compileWithVariants(objs, live.Namespaces[name])
		if err != nil {
			return nil, fmt.Errorf("namespace %s: %w", name, err)
		}

		// Services that differ from the live ones are marked as the candidate's.
		for _, s := range compiled.Services {
			if liveService, _ := live.Service(name, s.Resource.Name); s != liveService {
				s.AssignToCandidate(c.record.ID, c.overlay)
			}
		}
		table.Namespaces[name] = compiled
	}
	return table, nil
}

// applyCandidate applies the operations of a candidate to b, a temporary builder that shares its resources with the
// live one.
func (b *builder) applyCandidate(c *storedCandidate) error {
	b.touchServicesWithChangedCredentials(c.overlay)

	for _, op := range c.ops {
		// An operation with Only set is just a precondition, and changes nothing.
		if op.OnlyPrecondition || !IsRoutedKind(op.Key.Kind) {
			continue
		}

		switch op.Key.Kind {
		case "namespace":
			b.unshareNamespace(op.Key.Name)
		case "domain": // domains are not kept by namespace
		default:
			b.unshareNamespace(op.Key.Namespace)
		}

		if op.Delete {
			b.remove(op.Key)
		} else if err := b.put(state.Record{Key: op.Key, Data: op.Data}); err != nil {
			return err
		}
	}
	return nil
}

// touchServicesWithChangedCredentials marks a service as changed if o changes a secret that it uses as its credential,
// so that it is compiled again. Health checks belong to no request, so they could not otherwise get the candidate's
// secret.
func (b *builder) touchServicesWithChangedCredentials(o *overlay.Overlay) {
	for name, objs := range b.namespaces {
		if !o.ChangesAny(name, "secret") {
			continue
		}
		for _, s := range objs.services {
			if slices.ContainsFunc(upstream.CredentialKeys(s), o.HasChangeOf) {
				b.unshareNamespace(name)
				b.editObjects(name).services[s.Name] = new(*s) // a new pointer makes the service count as changed
			}
		}
	}
}

// unshareNamespace gives a temporary builder its own copy of a namespace's resources, before its first edit there.
func (b *builder) unshareNamespace(name string) {
	if !b.dirtyNamespaces[name] && b.namespaces[name] != nil {
		b.namespaces[name] = b.namespaces[name].clone()
	}
}

// clone returns a copy in which resources can be replaced.
func (objs *namespaceObjects) clone() *namespaceObjects {
	return &namespaceObjects{
		namespace: objs.namespace,
		services:  maps.Clone(objs.services),
		modules:   maps.Clone(objs.modules),
		routes:    maps.Clone(objs.routes),
	}
}
