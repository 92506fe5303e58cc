package check

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/explain"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// Explain matches a request as [gateway.Gateway.MatchIn] does, and describes the result. siteNamespace is the namespace
// that the site has selected, or "". The answer marks all steps as running, and leaves their conditions to the caller.
// Its Others are the similar domains and routes that do not get the request. If no route matches, the returned match is
// nil.
func Explain(g *gateway.Gateway, siteNamespace string, r *http.Request) (*gateway.Match, *explain.Answer) {
	r.URL.RawPath = urlpath.EscapeInvalidChars(r.URL.RawPath) // as the handler does
	table := g.Table()
	host := resource.CanonicalHost(r.Host)
	answer := newAnswer(r)

	withDefault := !g.Options().NoDefaultNamespace
	namespace := explainNamespace(table, siteNamespace, host, gateway.PortOf(siteNamespace, r), withDefault, answer)
	conditions := offlineEvaluator{g.Options()}
	m, err := g.MatchWithEvaluator(table, siteNamespace, r, conditions)
	method := httpmsg.Method(r)
	path := urlpath.NormalOf(r.URL) // routing has already removed its dot segments
	if m.Routing.Rejection != nil {
		err = m.Routing.Rejection
	}
	if statusErr, ok := errors.AsType[*httpmsg.StatusError](err); ok {
		answer.Status = statusErr.Status
		answer.Error = statusErr.Err.Error()
	}

	if m.Client != nil {
		answer.Notes = append(answer.Notes, "the domain has clientCA; this assumes a valid client certificate")
	}
	if errors.Is(err, gateway.ErrClientRefused) {
		return nil, answer
	}

	if m.Route == nil {
		if namespace != nil {
			// The last argument is nil, because no route has matched.
			answer.Others = append(answer.Others, explainNearRoutes(namespace, r, conditions, method, path, nil)...)
		}
		answer.Others = append(answer.Others, routesInOtherNamespaces(table, namespace, r, conditions, method, path)...)
		return nil, answer
	}

	winner := namespace.Router.EntryOf(namespace.Routes[m.Names().Route].Route, r, conditions, method, path)
	answer.Others = append(answer.Others, explainNearRoutes(namespace, r, conditions, method, path, winner)...)
	explainMatch(m, r, winner, answer)
	return &m, answer
}

// newAnswer returns an answer that only describes the request. Its lists are empty, and not nil, so that JSON has
// arrays for them.
func newAnswer(r *http.Request) *explain.Answer {
	scheme := "http"
	if r.TLS != nil {
		scheme = "https"
	}
	return &explain.Answer{
		Method:    r.Method,
		URL:       scheme + "://" + r.Host + r.URL.RequestURI(),
		Steps:     []explain.Step{},
		Upstreams: []string{},
		Notes:     []string{},
		Others:    []explain.Other{},
	}
}

// explainNamespace returns the namespace of a request, or nil, and adds the reason to answer. ns is the namespace that
// the site has selected, or "" or [gateway.NamespaceByPort] to let the domains decide. port is 0 unless domains are
// chosen by port, and withDefault lets the default namespace serve the hosts that no domain matches.
func explainNamespace(
	t *gateway.Table, ns, host string, port int, withDefault bool, answer *explain.Answer,
) *gateway.Namespace {
	if ns != "" && ns != gateway.NamespaceByPort {
		answer.Because = "it was selected explicitly"
		if t.Namespaces[ns] != nil {
			answer.Namespace = ns
		}
		return t.Namespaces[ns]
	}

	answer.Others = append(answer.Others, explainNearDomains(t.Domains.OnPort(port), host)...)
	n := t.NamespaceOn(port, host, withDefault)
	if n == nil {
		answer.Because = "no domain matches the host"
		if port != 0 {
			answer.Because += " on this port"
		} else if t.Domains.NamespacesWithDomains[resource.DefaultNamespace] {
			answer.Because += ", and the default namespace has domains"
		}
		return nil
	}

	answer.Namespace = n.Resource.Name
	d := t.Domains.OnPort(port).Find(host)
	switch {
	case d != nil:
		answer.Domain = &explain.Domain{
			Namespace: d.Resource.Namespace,
			Name:      d.Resource.Name,
			Patterns:  d.Resource.Patterns,
			Priority:  d.Resource.Priority,
		}
		answer.Because = "its domain " + d.Resource.Name + " matches the host"
	case n.Resource.Name == resource.DefaultNamespace && withDefault:
		answer.Because = "no domain matches the host"
	default:
		answer.Because = "it is the only namespace"
	}
	return n
}

// explainMatch adds the route of a match to answer. Unless it has a split, it also adds the steps, hooks and upstreams.
// winner is the entry that has matched.
func explainMatch(m gateway.Match, r *http.Request, winner *router.Entry, answer *explain.Answer) {
	route := m.Route
	answer.Route = &explain.Route{
		Name:    route.Resource.Name,
		Path:    route.Resource.Paths[winner.Index],
		Methods: route.Resource.Methods,
		Host:    winner.Host.String(),
		When:    route.Resource.When,
	}
	if route.Share == nil {
		explainProcessing(m, r, answer)
	}
}

// ExplainSplit completes the answer of [Explain]. It calls finish to set the states of the steps. A route with a split
// divides its requests into shares. Each share is then explained and finished separately, and added to answer.Split,
// and answer keeps only what they have in common. For any other route, finish is called once.
func ExplainSplit(
	m gateway.Match, r *http.Request, answer *explain.Answer, finish func(gateway.Match, *explain.Answer),
) {
	if m.Route.Share == nil {
		finish(m, answer)
		return
	}

	common := countSharedSteps(m.Shares())
	for _, share := range m.Shares() {
		shareAnswer := &explain.Answer{Steps: []explain.Step{}, Upstreams: []string{}}
		explainProcessing(share, r, shareAnswer)
		finish(share, shareAnswer)
		addShare(share, common, shareAnswer, answer)
	}

	// If every share is rejected, so is the request. Only a rejected share has a Status.
	if !slices.ContainsFunc(answer.Split, func(share explain.Share) bool { return share.Status == 0 }) {
		answer.Status = answer.Split[0].Status
		answer.Error = answer.Split[0].Error
	}
}

// countSharedSteps returns the number of steps with which all shares of a split begin. Those that wait for the login of
// a share's service are not among them.
func countSharedSteps(shares []gateway.Match) int {
	count := math.MaxInt
	for _, share := range shares {
		chain := share.Chain()
		inPlace := 0
		for chain != nil && inPlace < chain.NumCommonSteps && chain.Order.ListedAt(inPlace) == inPlace {
			inPlace++
		}
		count = min(count, inPlace)
	}
	return count
}

// addShare merges the finished answer for one share of a split into answer. What all shares have in common goes into
// answer itself, and the rest into a new element of answer.Split. common is the number of steps that they share.
func addShare(share gateway.Match, common int, shareAnswer, answer *explain.Answer) {
	answer.Steps = shareAnswer.Steps[:common]
	answer.Module = shareAnswer.Module
	answer.Hooks = shareAnswer.Hooks
	for _, note := range shareAnswer.Notes {
		if !slices.Contains(answer.Notes, note) {
			answer.Notes = append(answer.Notes, note)
		}
	}

	answer.Split = append(answer.Split, explain.Share{
		Percent:   share.Route.Share.Percent,
		Status:    shareAnswer.Status,
		Error:     shareAnswer.Error,
		Steps:     shareAnswer.Steps[common:],
		Service:   share.Names().Service,
		Upstreams: shareAnswer.Upstreams,
	})
}

// explainProcessing adds the steps, hooks and upstreams of a match to answer.
func explainProcessing(m gateway.Match, r *http.Request, answer *explain.Answer) {
	route := m.Route
	if route.Chain != nil {
		explainSteps(r.Context(), route.Chain, answer)
	}
	if m.Routing.Rejection != nil {
		return
	}

	if route.FinalModule != nil { // the route's own module, which runs after its steps
		answer.Module = route.Names.Module
		answer.Hooks = hookNamesOrNote(r.Context(), route.FinalModule.Bundle, answer)
	}

	if route.Service == nil {
		return
	}

	answer.Service = route.Service.Resource.Name
	answer.Upstreams = append(answer.Upstreams, m.UpstreamRequest().URLs(r.URL)...)

	var proxy struct {
		Rewrite json.RawMessage `json:"rewrite"`
	}
	if json.Unmarshal(route.Service.Resource.Proxy, &proxy) == nil && proxy.Rewrite != nil {
		answer.Notes = append(answer.Notes, "the service's proxy.rewrite changes the URL")
	}
}

// explainSteps adds the steps of a chain to answer, all marked as running, and a note for each of their modules that
// does not load.
func explainSteps(ctx context.Context, chain *gateway.Chain, answer *explain.Answer) {
	for i, step := range chain.Steps {
		explained := explain.Step{
			Of:     chain.StepOwners[i].String(), // the resource that declares the step
			Policy: step.Policy,
			Module: step.Module,
			When:   step.When,
			State:  explain.Runs,
		}
		if module := chain.Scripts[i]; module != nil {
			explained.Policy = "module"
			explained.Hooks = hookNamesOrNote(ctx, module.Bundle, answer)
		}
		if module := chain.MessageModules[i]; module != nil {
			hookNamesOrNote(ctx, module.Bundle, answer) // called only for the note that it may add
			explained.Module = module.Names.Module
			explained.Hooks = messageHookNames(ctx, module.Bundle)
		}

		var modules []string
		for _, authenticator := range chain.Authenticators[i] {
			hookNamesOrNote(ctx, authenticator.Bundle, answer) // called only for the note that it may add
			modules = append(modules, authenticator.Names.Module)
		}
		if modules != nil {
			explained.Module = strings.Join(modules, ", ")
		}
		answer.Steps = append(answer.Steps, explained)
	}
}

// messageHookNames names the hooks of a bundle that the policy websocket runs.
func messageHookNames(ctx context.Context, bundle *script.Bundle) (names []string) {
	for _, index := range []int{hook.ClientMessage, hook.UpstreamMessage} {
		if bundle.HasHook(ctx, index) {
			names = append(names, hook.Hooks[index].Name)
		}
	}
	return names
}

// ExplainFetchUpstream adds to answer a note for each fetchUpstream hook that may run. If such a hook may choose
// another service, the steps of the route's service are marked as depending on the hook. The states of the steps must
// be final.
func ExplainFetchUpstream(m gateway.Match, answer *explain.Answer) {
	hookName := hook.Hooks[hook.FetchUpstream].Name
	addNote := func(module string) {
		answer.Notes = append(answer.Notes, hookName+" of the module "+module+" chooses the upstream")
	}

	mayChangeService := false
	for i, step := range answer.Steps {
		belongsToService := !m.Chain().IsCommon(i) // the common steps belong to the namespace and the route
		if mayChangeService && belongsToService && step.State == explain.Runs {
			answer.Steps[i].State = explain.Depends
			answer.Steps[i].Why = "on " + hookName + ": another service has its own steps"
		}
		if step.State != explain.Skipped && slices.Contains(step.Hooks, hookName) {
			addNote(step.Module)
			mayChangeService = mayChangeService || !belongsToService
		}
	}

	if slices.Contains(answer.Hooks, hookName) && answer.Service != "" {
		addNote(answer.Module)
	}
}

// hookNamesOrNote names the hooks of a bundle, or adds a note if it does not load.
func hookNamesOrNote(ctx context.Context, bundle *script.Bundle, a *explain.Answer) []string {
	names, err := bundle.Hooks(ctx)
	if err != nil {
		a.Notes = append(a.Notes, fmt.Sprintf("the module %s failed to load: %v", bundle.Modules[0].Name, err))
	}
	return names
}

// offlineEvaluator evaluates conditions for a request that no client has sent. Conditions that need a real request do
// not hold.
type offlineEvaluator struct{ options *gateway.Options }

// Holds implements [router.Evaluator].
func (o offlineEvaluator) Holds(route *router.Route, r *http.Request, as router.Reading) (bool, int, error) {
	if o.inputNeedingRealRequest(route) != "" {
		return false, 0, nil
	}
	return o.options.Holds(route, r, as)
}

// inputNeedingRealRequest names an input of the route's condition that only a real request has, or returns "".
func (o offlineEvaluator) inputNeedingRealRequest(route *router.Route) string {
	if o.options.Policies == nil {
		return ""
	}
	return o.options.Policies.LiveInput(gateway.RouteOf(route).When)
}
