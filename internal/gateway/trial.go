package gateway

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/candidate"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/state"
)

// Trial is a candidate as this node tries it: a table beside the one in use. What the candidate leaves as it is
// both have in common.
type Trial struct {
	Record *candidate.Record
	// Problem is why there is no such table, or nil.
	Problem error
	// Outdated reports whether the problem is that its resources have changed, which is permanent.
	Outdated bool
	// Tally counts what comes of it. It stays the same when tables are replaced.
	Tally *candidate.Tally
	// Overlay has its changes of the resources that are not in tables.
	Overlay *change.Overlay

	db    *state.DB
	table *Table // nil if it is not tried
}

// trials are the candidates of a table.
type trials struct {
	all     []*Trial          // the oldest first
	running map[string]*Trial // by namespace, or "" for all
}

// Trials returns the candidates, the oldest first. The table can be nil.
func (t *Table) Trials() []*Trial {
	if t == nil || t.trials == nil {
		return nil
	}
	return t.trials.all
}

// Trial returns the candidate with an ID, or nil.
func (t *Table) Trial(id string) *Trial {
	for _, trial := range t.Trials() {
		if trial.Record.ID == id {
			return trial
		}
	}
	return nil
}

// TrialFor returns the running candidate that can affect a request, or nil. ns is as for [Gateway.MatchIn].
func (g *Gateway) TrialFor(t *Table, ns string, r *http.Request) *Trial {
	if t.trials == nil || len(t.trials.running) == 0 {
		return nil
	}
	trial := t.trials.running[""]
	if trial == nil {
		if n := g.namespaceFor(t, ns, r); n != nil {
			trial = t.trials.running[n.res.Name]
		}
	}
	if trial == nil || trial.Tally.Stopped() {
		return nil
	}
	return trial
}

// namespaceFor returns the namespace of a request, or nil.
func (g *Gateway) namespaceFor(t *Table, ns string, r *http.Request) *namespace {
	if ns != "" {
		return t.namespaces[ns]
	}
	return t.namespaceOf(resource.CanonicalHost(r.Host), !g.options.Load().NoDefault)
}

// Runs tells whether requests are to be tried.
func (t *Trial) Runs() bool { return t != nil && t.table != nil }

// Applied returns the index of the store.
func (t *Trial) Applied() uint64 { return t.db.Applied() }

// MatchTried finds the plan that the candidate has for a request.
func (g *Gateway) MatchTried(t *Trial, ns string, r *http.Request) (Match, error) {
	return g.MatchIn(t.table, ns, r)
}

// SameMatch reports whether two tables treat a request alike, as far as matching decides that.
func SameMatch(a Match, aErr error, b Match, bErr error) bool {
	return a.Plan == b.Plan && sameRejection(aErr, bErr) && sameRejection(a.refusal, b.refusal)
}

func sameRejection(a, b error) bool {
	if a == nil || b == nil {
		return a == nil && b == nil
	}
	x, ok := errors.AsType[*StatusError](a)
	y, also := errors.AsType[*StatusError](b)
	return ok && also && x.Status == y.Status && slices.Equal(x.Allow, y.Allow)
}

// MayReach reports whether the policies or modules of a plan can use a resource that the candidate changes, although
// the plan itself is unchanged.
func (t *Trial) MayReach(m Match) bool {
	p := m.Plan
	if p == nil || p.chain == nil && p.code == nil {
		return false
	}
	return t.Overlay.ChangesAny(p.names.Namespace, "secret", "consumer", "key", "service") ||
		m.RunsScripts() && t.Overlay.ChangesAny("", "collection", "document")
}

// Resources returns the resources that took part in a request of the candidate's table or the live one. ran reports
// whether a module's hook has run, and proxied whether the request was sent upstream.
func (m Match) Resources(ran func(module string) bool, proxied bool) (keys []resource.Key) {
	p := m.Plan
	if p == nil {
		return nil
	}
	keys = append(keys, p.namespace.Key(), p.route.Key())
	if p.service != nil && proxied {
		keys = append(keys, p.service.keys()...)
	}
	bundles := [][]*resource.Module{p.modules}
	for _, s := range p.chain.scripts() {
		bundles = append(bundles, s.modules)
	}
	for _, bundle := range bundles {
		if len(bundle) > 0 && ran(bundle[0].Name) {
			for _, module := range bundle {
				keys = append(keys, module.Key())
			}
		}
	}
	return keys
}

// Domains returns the domains that match a host in the candidate's table and in the live one.
func (t *Trial) Domains(live *Table, host string) (keys []resource.Key) {
	for _, table := range [...]*Table{live, t.table} {
		if d := table.domains.find(resource.CanonicalHost(host)); d != nil {
			keys = append(keys, d.res.Key())
		}
	}
	return keys
}

// keys returns the service and the secrets of its credentials.
func (s *service) keys() []resource.Key {
	return append(credentialKeys(s.res), s.res.Key())
}

func credentialKeys(s *resource.Service) (keys []resource.Key) {
	if s.Credential == nil && s.ClientCertificate == "" {
		return nil
	}
	for _, name := range [...]string{resource.CredentialOf(s).Secret, s.ClientCertificate} {
		if name != "" {
			keys = append(keys, resource.Key{Kind: "secret", Namespace: s.Namespace, Name: name})
		}
	}
	return keys
}

type trialKey struct{}

// On marks the context of a request that the candidate serves.
func (t *Trial) On(ctx context.Context) context.Context { return context.WithValue(ctx, trialKey{}, t) }
