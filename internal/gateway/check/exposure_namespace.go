package check

import (
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// blameNamespace records an opening for the part of a stored route's loss that it would also have if only its namespace
// changed. It returns the rest.
func (e *exposure) blameNamespace(d *namespaceDraft, route *router.Route, lost loss) (rest loss) {
	if lost.reasons == nil || sameGuardSettings(d.before.Resource, d.namespaceAfter) {
		return lost
	}

	onlyNamespace := namespaceDraft{before: d.before, namespaceAfter: d.namespaceAfter}
	caused := e.compareGuards(route, onlyNamespace.buildRoute(route.Resource), handover{})

	var shared loss
	for _, r := range lost.reasons {
		for _, phrase := range r.phrases {
			if caused.has(phrase) {
				shared.add(r.rule, r.field, phrase, lost.hasCertainGuard)
			} else {
				rest.add(r.rule, r.field, phrase, lost.hasCertainGuard)
			}
		}
	}

	if shared.reasons != nil {
		e.openings = append(e.openings, opening{loss: shared, from: route, to: route, byNamespace: true})
	}
	return rest
}

func (l *loss) has(phrase string) bool {
	return slices.ContainsFunc(l.reasons, func(r reason) bool { return slices.Contains(r.phrases, phrase) })
}

// namespaceWarnings returns one warning for each namespace and rule of the openings.
func namespaceWarnings(openings []opening) (found lint.Findings) {
	type subject struct {
		namespace string
		rule      lint.Rule
	}

	var subjects []subject // in the order of the openings
	phrases := map[subject][]string{}
	routes := map[subject][]string{}
	for _, o := range openings {
		for _, r := range o.reasons {
			s := subject{namespace: o.from.Resource.Namespace, rule: r.rule}
			if routes[s] == nil {
				subjects = append(subjects, s)
			}
			routes[s] = append(routes[s], o.from.Resource.Name)
			phrases[s] = append(phrases[s], r.phrases...)
		}
	}

	for _, s := range subjects {
		noun := "routes"
		if len(routes[s]) == 1 {
			noun = "route"
		}
		lost := strings.Join(slices.Compact(slices.Sorted(slices.Values(phrases[s]))), ", and ")
		key := resource.Key{Kind: "namespace", Name: s.namespace}
		found = append(found, s.rule.At(
			key, "use", "namespace %s %s (%s %s)", s.namespace, lost, noun, joinAbbreviated(routes[s]),
		))
	}
	return found
}

// subjectOf returns the resource that a warning about a step of a route names. That is the namespace if it has the
// step and its steps change, so that all routes get the same warning.
func (d *namespaceDraft) subjectOf(route *router.Route, step router.Guard) resource.Key {
	isStep := func(s resource.Step) bool { return asRouterGuard(s) == step }
	if d.stepsChanged && slices.ContainsFunc(d.namespaceAfter.Steps(), isStep) {
		return d.namespaceAfter.Key()
	}
	return route.Resource.Key()
}

// attributeStepFindings names the holder of each list in the findings about that list. If several lists have the same
// finding about a step of their namespace, it names the namespace instead, once.
func attributeStepFindings(lists []stepList, findingsByList []lint.Findings) (all lint.Findings) {
	counts := map[lint.Finding]int{}
	for _, f := range slices.Concat(findingsByList...) {
		counts[f]++
	}

	for i, findings := range findingsByList {
		for _, f := range findings {
			subject := lists[i].holder.Key()
			if f.Resource.Kind == "namespace" && counts[f] > 1 {
				subject = resource.Key(f.Resource)
			}
			all = append(all, lint.Findings{f}.AttributedTo(subject)...)
		}
	}
	return all.Unique()
}
