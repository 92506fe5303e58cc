package translate

import (
	"cmp"
	"maps"
	"slices"

	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// attachment is the result of one parent reference.
type attachment struct {
	parent    gatewayv1.ParentReference
	listeners []*listener
	refused   *problem
}

// ruleSummary sums up the rules of a route.
type ruleSummary struct {
	anyValid bool
	// anyBadReference is set if a rule is invalid because of another object, such as a missing Secret.
	anyBadReference bool
	// The first problem of each kind.
	invalid, unresolved *problem
}

// scope is a set of hosts that are served on the same ports.
type scope struct {
	hosts []string // a single "" means all
	ports portSet
}

// addRoute attaches a Kubernetes route to the listeners that admit it, adds drafts of DGate routes for its rules, and
// writes its status.
func (g *gateway) addRoute(r *route) {
	var attachments []attachment
	var listeners []*listener
	for _, parent := range r.parents {
		if g.gatewaysByParent[parentOf(r.ref.Namespace, parent)] != g {
			continue // a parent of another Gateway
		}
		a := g.attach(r, parent)
		attachments = append(attachments, a)
		for _, l := range a.listeners {
			listeners = appendUnique(listeners, l)
		}
	}

	for _, l := range listeners {
		l.attachedRoutes++
	}

	status := g.ensureStatus(r.ref.Kind, r.object)
	summary := ruleSummary{invalid: r.pathlessProblem}
	// Only an Ingress has several groups of rules, each for its own hosts.
	for _, group := range r.ruleGroups {
		scopes := g.resolveScopes(r, group, listeners)
		if scopes == nil && len(listeners) > 0 && len(r.ruleGroups) > 1 {
			status.addWarning("no listener of %s serves the host %v", g.Ref, group.hostnames)
		}
		for i := range group.rules {
			g.addRule(r, group, i, scopes, &summary)
		}
	}

	g.addIngressCertificates(r, listeners)
	for _, a := range attachments {
		conditions := g.routeConditions(r, a, summary)
		status.Parents = append(status.Parents, ParentStatus{
			Gateway: g.Ref, Reference: a.parent, Conditions: conditions,
		})
	}
}

// attach finds the listeners that a parent reference selects, that admit the route, and that share a host with it. If
// there are none, the result says why.
func (g *gateway) attach(r *route, parent gatewayv1.ParentReference) attachment {
	a := attachment{parent: parent}
	matchesReference := false
	admitted := false
	// The parent is the Gateway itself, or one of its ListenerSets.
	owner := parentOf(r.ref.Namespace, parent)
	for _, l := range g.listenersOf(owner) {
		if ptr.Deref(parent.SectionName, l.Name) != l.Name || ptr.Deref(parent.Port, l.Port) != l.Port {
			continue
		}
		matchesReference = true
		if !g.admits(l, r.ref) {
			continue
		}
		admitted = true
		sharesHost := func(group ruleGroup) bool { return commonHosts(l.host, group.hostnames) != nil }
		if slices.ContainsFunc(r.ruleGroups, sharesHost) {
			a.listeners = append(a.listeners, l)
		}
	}

	switch {
	case owner != g.Ref && !slices.Contains(g.listenerSets, owner):
		a.refused = problemf("NoMatchingParent", "%s is not accepted: see its status", owner)
	case !matchesReference:
		a.refused = problemf("NoMatchingParent", "%s has no listener with this sectionName and port", owner)
	case !admitted:
		a.refused = problemf(
			"NotAllowedByListeners", "allowedRoutes of %s admits no %s from %s", owner, r.ref.Kind, r.ref.Namespace,
		)
	case a.listeners == nil:
		a.refused = problemf("NoMatchingListenerHostname", "no listener of %s matches the host names", owner)
	}
	return a
}

// resolveScopes returns the hosts and ports on which the listeners serve a group of rules. It also requests the
// automatic certificates that they need.
func (g *gateway) resolveScopes(r *route, group ruleGroup, listeners []*listener) []scope {
	portsByHost := map[string]portSet{}
	for _, l := range listeners {
		for _, host := range commonHosts(l.host, group.hostnames) {
			if !l.isUsable() || !g.isMostSpecificFor(l, host) {
				continue
			}
			portsByHost[host] |= g.portSetOf(l.port)

			// An Ingress is skipped, because it lists the hosts that get certificates itself.
			if !l.obtainsCertificates || r.ref.Kind == "Ingress" || host == "" {
				continue
			}
			certProblem := g.assignCertificate(r.ref, hostOnPort{host, l.port}, nil) // nil: an automatic one
			if certProblem != nil && l.TLS.CertificateRefs == nil {
				g.ensureStatus(r.ref.Kind, r.object).addWarning("%s", certProblem.message)
			}
		}
	}
	return groupIntoScopes(portsByHost)
}

// groupIntoScopes puts hosts with the same ports into one scope, in alphabetical order. The host "", which stands for
// all hosts, gets a scope of its own.
func groupIntoScopes(portsByHost map[string]portSet) []scope {
	var scopes []scope
	for _, host := range slices.Sorted(maps.Keys(portsByHost)) {
		i := slices.IndexFunc(scopes, func(s scope) bool { return s.ports == portsByHost[host] && s.hosts[0] != "" })
		if i < 0 {
			scopes = append(scopes, scope{hosts: []string{host}, ports: portsByHost[host]})
		} else {
			scopes[i].hosts = append(scopes[i].hosts, host)
		}
	}
	return scopes
}

// routeConditions returns the conditions of a route for one of its parents.
func (g *gateway) routeConditions(r *route, a attachment, summary ruleSummary) []Condition {
	whyNotAccepted := a.refused
	if !summary.anyValid {
		whyNotAccepted = cmp.Or(whyNotAccepted, summary.invalid.withReason("UnsupportedValue"))
	}
	whyNotProgrammed := whyNotAccepted
	if whyNotProgrammed == nil {
		whyNotProgrammed = g.whyNotServed(r, a.listeners)
	}

	// With keepServing, a route stays accepted while it waits for another object, because ExternalDNS deletes the
	// records of a route that is not accepted.
	if summary.anyBadReference && g.settings.KeepServing {
		whyNotAccepted = a.refused
	}

	conditions := []Condition{
		newCondition("Accepted", whyNotAccepted),
		newCondition("ResolvedRefs", summary.unresolved),
		newCondition("Programmed", whyNotProgrammed.withReason("Invalid")),
	}
	if whyNotAccepted == nil && summary.anyValid && summary.invalid != nil {
		// The Gateway API prescribes the first words.
		message := "Dropped Rule: " + summary.invalid.message
		conditions = append(conditions, Condition{
			Type: "PartiallyInvalid", True: true, Reason: "UnsupportedValue", Message: message,
		})
	}
	return conditions
}

// whyNotServed returns why none of the listeners serves a route that is attached to them, or nil if one does.
func (g *gateway) whyNotServed(r *route, listeners []*listener) *problem {
	if g.whyAllRequestsFail != nil {
		return problemf("", "%s has invalid parameters: see its status", g.Ref)
	}
	if !slices.ContainsFunc(listeners, func(l *listener) bool { return g.servesAny(l, r) }) {
		return problemf("", "its listeners of %s are invalid, or more specific ones have all its hosts", g.Ref)
	}
	return nil
}

// servesAny reports whether a listener serves any host of a route.
func (g *gateway) servesAny(l *listener, r *route) bool {
	return slices.ContainsFunc(r.ruleGroups, func(s ruleGroup) bool { return g.servesRuleGroup(l, s) })
}

func (g *gateway) servesRuleGroup(l *listener, s ruleGroup) bool {
	isOwn := func(host string) bool { return g.isMostSpecificFor(l, host) }
	return l.isUsable() && slices.ContainsFunc(commonHosts(l.host, s.hostnames), isOwn)
}
