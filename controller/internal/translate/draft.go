package translate

import (
	"cmp"
	"net/http"
	"strings"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// routeDraft is one match of a rule in one scope (hosts and ports). It becomes a DGate route, unless the comparison
// with the drafts of other rules shows that they take all its requests.
type routeDraft struct {
	match
	scope
	route     *route
	ruleIndex int
	action    *action
	body      []byte   // the action as JSON
	cause     Digest   // identifies it in DGate's rejections; see [Resource.Cause]
	fault     *problem // why it only responds with 500

	// The results of the comparison:
	lost      []cell // where other drafts take all its requests
	contested bool   // whether its name must decide between it and another draft
}

// addRule adds a draft for each match of the rule at index in a group, in each scope, and adds the rule's problems to
// summary. An invalid or rejected match gets a draft that responds with 500.
func (g *gateway) addRule(r *route, group ruleGroup, index int, scopes []scope, summary *ruleSummary) {
	rule := group.rules[index]
	a := g.newAction(r.ref, rule, scopes)
	if scopes != nil {
		g.recordIdentityHeaders(a)
	}

	for _, m := range rule.allMatches() {
		m.when = allOf(group.when, m.when)
		// The rank orders the matches with the same host and pattern. A default backend comes after all other rules.
		if rule.lastResort {
			m.rank = rankLastResort
			m.anyCaseStart = ""
		}

		invalid := cmp.Or(r.invalid, cmp.Or(a.invalid, m.invalid).withPlace(rule.place))
		var rejected *problem
		for _, sc := range scopes {
			draft := routeDraft{match: m, scope: sc, route: r, ruleIndex: index, action: a}
			if invalid != nil {
				g.addErrorDraft(draft, invalid)
			} else if reason := g.addDraftUnlessRejected(draft); reason != "" {
				rejected = a.explainRejection(reason).withPlace(rule.place)
				g.addErrorDraft(draft, rejected)
				if a.middlewares != nil {
					a.badReference = a.explainRejection(reason).withReason(invalidMiddleware)
				}
			}
		}

		summary.invalid = cmp.Or(summary.invalid, invalid, rejected)
		summary.anyValid = summary.anyValid || (invalid == nil && rejected == nil)
	}

	summary.unresolved = cmp.Or(
		summary.unresolved,
		a.unresolved.withPlace(rule.place),
		a.badReference.withPlace(rule.place),
	)
	summary.anyWaiting = summary.anyWaiting || a.badReference != nil
}

// allMatches returns the matches of a rule. A rule without any matches all requests.
func (r rule) allMatches() (all []match) {
	if r.matches != nil {
		return r.matches
	}
	for _, from := range r.Matches {
		all = append(all, newMatch(from))
	}
	if all == nil {
		return []match{newMatch(gatewayv1.HTTPRouteMatch{})}
	}
	return all
}

// addDraftUnlessRejected adds a draft, unless DGate has rejected it before. In that case, it returns DGate's reason.
func (g *gateway) addDraftUnlessRejected(c routeDraft) (reason string) {
	c.body = encode(c.action)
	rewrite := ""
	if c.action.rewrite != nil {
		rewrite = rewriteFor("*", c.action.rewrite)
	}

	// The digest covers all that could change DGate's verdict, so that an edited rule is tried again.
	c.cause = digestOf(
		g.Namespace, c.route.ref.String(), strings.Join(c.hosts, " "), strings.Join(c.patterns, " "), c.when,
		string(c.body), rewrite, c.action.revision,
	)

	reason = g.Rejected[c.cause]
	if reason == "" {
		g.drafts = append(g.drafts, &c)
	}
	return reason
}

// addErrorDraft makes the requests of an invalid draft fail with 500. If the fault is in its condition, it is unknown
// which requests those are, so it takes all requests on its path that no valid route for that same path matches.
func (g *gateway) addErrorDraft(c routeDraft, fault *problem) {
	c.fault = fault
	c.action = errorAction(http.StatusInternalServerError)
	if c.invalid != nil && !c.keepsRank {
		c.rank = rankWidened // below the valid routes for the same path
	}
	if g.addDraftUnlessRejected(c) == "" {
		return
	}

	// DGate has rejected even that, perhaps because a hand-made route has one of the patterns. Try each on its own.
	for _, pattern := range c.patterns {
		c.match = match{
			patterns:     []string{pattern},
			rank:         rankWidened,
			anyCaseStart: c.anyCaseStart,
			when:         c.startCondition(),
		}
		g.addDraftUnlessRejected(c)
	}
}

// explainRejection relates DGate's reason, which speaks of a route's use list, to the objects that the user has
// written.
func (a *action) explainRejection(reason string) *problem {
	reason = rewordForManifests(reason)
	if a.middlewares != nil {
		reason += " (with the steps of Middleware " + strings.Join(a.middlewares, ", ") + ")"
	} else if a.gateway.settings.SafeDefaults && !a.Public {
		reason += " (guards and public: true go in a Middleware)"
	}
	return unsupportedf("%s", reason)
}

// addNotFoundDrafts responds with 404 to the requests that match a listener but none of its routes. Otherwise they
// would reach the routes of a wider listener, and get 405 if only their method is wrong.
func (g *gateway) addNotFoundDrafts() {
	var hosts []string
	ports := map[string]portSet{}
	for _, l := range g.listeners {
		if l.port != (Port{}) {
			hosts = appendUnique(hosts, l.host)
			ports[l.host] |= g.portSetOf(l.port)
		}
	}

	for _, host := range hosts {
		g.addDraftUnlessRejected(routeDraft{
			match:  match{patterns: []string{"/*"}, rank: rankNoRoute},
			scope:  scope{hosts: []string{host}, ports: ports[host]},
			route:  &route{ref: g.Ref, object: g.Object},
			action: errorAction(http.StatusNotFound),
		})
	}
}
