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
	route        *route
	ruleIndex    int
	action       *action
	actionJSON   []byte   // the action as JSON
	rejectionKey Digest   // identifies it in DGate's rejections; see [Resource.RejectionKey]
	fault        *problem // why it only responds with 500

	// The results of the comparison:
	lostCells        []cell // the pairs of host and pattern in which other drafts take all its requests
	needsOrderedName bool   // whether its name must decide between it and another draft
}

// addRule adds drafts for group.rules[index]: one for each of its matches in each scope. An invalid or rejected match
// gets a draft that responds with 500. The rule's problems are added to summary.
func (g *gateway) addRule(r *route, group ruleGroup, index int, scopes []scope, summary *ruleSummary) {
	rule := group.rules[index]
	ruleAction := g.newAction(r.ref, rule, scopes)
	if scopes != nil { // a rule that no listener serves sends no headers to its Services
		g.recordIdentityHeaders(ruleAction)
	}

	for _, m := range rule.allMatches() {
		m.condition = allOf(group.hostCondition, m.condition)
		// The rank orders the matches with the same host and pattern. The last resort, which is an Ingress's default
		// backend, comes after all other rules.
		if rule.isLastResort {
			m.rank = rankLastResort
			m.caseInsensitivePrefix = ""
		}

		// The rule is invalid if the whole route, its action or this match has a problem.
		invalid := cmp.Or(r.invalid, cmp.Or(ruleAction.invalid, m.invalid).withPlace(rule.place))
		var rejected *problem
		for _, sc := range scopes {
			draft := routeDraft{match: m, scope: sc, route: r, ruleIndex: index, action: ruleAction}
			if invalid != nil {
				g.addErrorDraft(draft, invalid)
			} else if rejection := g.addDraftOrErrorDraft(draft, rule); rejection != nil {
				rejected = rejection
			}
		}

		summary.invalid = cmp.Or(summary.invalid, invalid, rejected)
		summary.anyValid = summary.anyValid || (invalid == nil && rejected == nil)
	}

	summary.unresolved = cmp.Or(
		summary.unresolved,
		ruleAction.unresolved.withPlace(rule.place),
		ruleAction.referenceProblem.withPlace(rule.place),
	)
	summary.anyBadReference = summary.anyBadReference || ruleAction.referenceProblem != nil
}

// addDraftOrErrorDraft adds a valid draft of a rule. If DGate has rejected it before, it adds an error draft instead,
// and returns the rejection. If the rule uses Middleware, that is also recorded in the draft's action, as a reference
// to an invalid one.
func (g *gateway) addDraftOrErrorDraft(draft routeDraft, from rule) *problem {
	reason := g.addDraftUnlessRejected(draft)
	if reason == "" {
		return nil
	}

	rejection := draft.action.explainRejection(reason).withPlace(from.place)
	g.addErrorDraft(draft, rejection)
	if draft.action.middlewareNames != nil {
		draft.action.referenceProblem = draft.action.explainRejection(reason).withReason(invalidMiddleware)
	}
	return rejection
}

// allMatches returns the matches of a rule: r.matches if they have been converted already, and otherwise those of the
// HTTPRoute rule. A rule without matches gets one that accepts all requests.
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
func (g *gateway) addDraftUnlessRejected(draft routeDraft) (reason string) {
	draft.actionJSON = encode(draft.action)
	rewrite := ""
	if draft.action.pathRewrite != nil {
		rewrite = rewriteFor("*", draft.action.pathRewrite) // any pattern will do: the result only goes into the digest
	}

	// The digest covers all that could change DGate's verdict, so that an edited rule is tried again.
	draft.rejectionKey = digestOf(
		g.Namespace,
		draft.route.ref.String(),
		strings.Join(draft.hosts, " "),
		strings.Join(draft.patterns, " "),
		draft.condition,
		string(draft.actionJSON),
		rewrite,
		draft.action.revision,
	)

	reason = g.Rejected[draft.rejectionKey]
	if reason == "" {
		g.drafts = append(g.drafts, &draft)
	}
	return reason
}

// addErrorDraft makes the requests of an invalid draft fail with 500. If the fault is in its condition, it is unknown
// which requests those are, so it takes all requests on its path that no valid route for that same path matches.
func (g *gateway) addErrorDraft(draft routeDraft, fault *problem) {
	draft.fault = fault
	draft.action = errorAction(http.StatusInternalServerError)
	if draft.match.invalid != nil && !draft.keepsRankIfInvalid {
		draft.rank = rankWidened // below the valid routes for the same path
	}
	if g.addDraftUnlessRejected(draft) == "" {
		return
	}

	// DGate has rejected even the error draft, perhaps because a route that the controller does not own has one of the
	// patterns. Try each pattern on its own, without the original condition. A pattern that is rejected again gets no
	// route.
	for _, pattern := range draft.patterns {
		draft.match = match{
			patterns:              []string{pattern},
			rank:                  rankWidened,
			caseInsensitivePrefix: draft.caseInsensitivePrefix,
			condition:             draft.prefixCondition(),
		}
		g.addDraftUnlessRejected(draft)
	}
}

// explainRejection relates DGate's reason, which speaks of a route's use list, to the objects that the user has
// written.
func (a *action) explainRejection(reason string) *problem {
	reason = rewordForManifests(reason)
	if a.middlewareNames != nil {
		reason += " (with the steps of Middleware " + strings.Join(a.middlewareNames, ", ") + ")"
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
			patterns: []string{"/*"},
			rank:     rankNoRoute,
			hosts:    []string{host},
			ports:    ports[host],
			route:    &route{ref: g.Ref, object: g.Object},
			action:   errorAction(http.StatusNotFound),
		})
	}
}
