package gateway

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/change/candidate"
)

// CanaryNotes describes the canaries that affect a request, or did until they were aborted.
func (g *Gateway) CanaryNotes(ns string, r *http.Request) (notes []string) {
	table := g.table.Load()
	n := g.namespaceFor(table, ns, r)
	for _, t := range table.Trials() {
		rec := t.Record
		if rec.Mode != candidate.Canary || rec.Namespace != "" && (n == nil || n.res.Name != rec.Namespace) {
			continue
		}
		name := "a canary"
		if rec.Author != "" {
			name += " by " + rec.Author
		}
		if reason := cmp.Or(rec.Aborted, t.Tally.Counts().Stopped); reason != "" {
			notes = append(notes, name+" was aborted: "+reason)
		} else if t.Runs() {
			notes = append(notes, fmt.Sprintf("%s serves %s of the clients; %s", name, candidate.Percent(rec.Share), g.canaryEffect(t, table, n, ns, r)))
		}
	}
	return notes
}

// canaryEffect says how the clients of a canary differ for a request of the namespace n, which can be nil.
func (g *Gateway) canaryEffect(t *Trial, table *Table, n *namespace, ns string, r *http.Request) string {
	live, liveErr := g.MatchIn(table, ns, r.Clone(r.Context()))
	next, nextErr := g.MatchTried(t, ns, r.Clone(r.Context()))
	same := SameMatch(live, liveErr, next, nextErr)
	switch {
	case same && t.MayReach(live):
		return "they get this route, whose policies and modules see the canary's resources"
	case same:
		return "it does not affect this request"
	case next.Plan == nil:
		return "for them, this request has no route"
	case n == nil || next.Plan.names.Namespace != n.res.Name:
		return "for them, this request goes to another namespace"
	}
	p := next.Plan
	parts := []string{"route " + p.route.Name}
	if p.chain != nil {
		for _, step := range p.chain.Steps {
			parts = append(parts, "step "+cmp.Or(step.Module, step.Policy))
		}
	}
	if p.code != nil {
		parts = append(parts, "module "+p.names.Module)
	}
	if p.service != nil {
		parts = append(parts, "service "+p.service.res.Name)
	}
	return "they get changed resources: " + strings.Join(parts, ", ")
}
