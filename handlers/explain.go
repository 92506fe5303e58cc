package handlers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/auth/clientcert"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/check"
	"github.com/dgate-io/caddy-dgate/internal/gateway/explain"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// Explain reports how a request would be routed. It sends nothing and runs no script.
func Explain(ctx context.Context, app App, query explain.Request) (*explain.Answer, error) {
	r, err := query.ToHTTPRequest(clientcert.Assume(ctx, new(clientcert.Client)))
	if err != nil {
		return nil, err
	}
	if err := app.Wait(ctx); err != nil { // until the stored resources can be served
		return nil, err
	}

	r = caddyhttp.PrepareRequest(r, caddy.NewReplacer(), request.DiscardWriter(), new(caddyhttp.Server))
	request.NormalizeHost(r)

	// A site with the option by_port selects the namespace by the port of its listener. The request does not come
	// through a site here, so assume that option if a domain lists the port.
	port, _ := strconv.Atoi((&url.URL{Host: r.Host}).Port()) // 0 if the host has no port
	if query.Namespace == "" && app.Gateway().Table().Domains.Ports[port] != nil {
		query.Namespace = gateway.NamespaceByPort
		*r = *r.WithContext(context.WithValue(r.Context(), http.LocalAddrContextKey, &net.TCPAddr{Port: port}))
	}

	// A canary is a change that is served to a share of the requests.
	canaryNotes := check.CanaryNotes(app.Gateway(), query.Namespace, r)
	match, answer := check.Explain(app.Gateway(), query.Namespace, r)
	answer.Notes = append(answer.Notes, canaryNotes...)
	if isUnservedHost(app.Policies().ctx, r) {
		note := "no site with the directive dgate matches the host " + resource.CanonicalHost(r.Host) +
			", so this request would not reach the gateway; a site address such as http://:8080 matches all hosts"
		answer.Notes = append(answer.Notes, note)
	}

	if match == nil {
		return answer, nil
	}
	if match.Routing.Ambiguity != nil && len(match.Routing.Ambiguity.Routes) > 0 {
		// A reading is one way in which an upstream may interpret the path, for example with %2F as a slash.
		const note = "the request is served if it passes the steps that its other readings require"
		answer.Notes = append(answer.Notes, note)
	}

	// The callback runs once, or once for each share of a route that splits its traffic.
	check.ExplainSplit(*match, r, answer, func(m gateway.Match, a *explain.Answer) { explainSteps(app, m, r, a) })
	return answer, nil
}

// explainSteps adds to answer what the policies and modules of the matched route would do with r. If they would fail,
// it sets the answer's status and error.
func explainSteps(app App, m gateway.Match, r *http.Request, answer *explain.Answer) {
	request.StateOf(r).Names = m.Names()

	bypassErr := explainBypasses(app, m, r, answer)
	err := cmp.Or(bypassErr, app.Policies().chains.Explain(m, r, answer.Steps))
	if rejection, ok := errors.AsType[*httpmsg.StatusError](err); ok {
		answer.Status, answer.Error = rejection.Status, rejection.Err.Error()
	} else if err != nil {
		answer.Status, answer.Error = http.StatusServiceUnavailable, err.Error()
	}
	check.ExplainFetchUpstream(m, answer)
}

// explainBypasses adds a note for each other route whose guards the request must pass, because it guards the path that
// the application gets. The error is the one that the request gets whatever its credentials are.
func explainBypasses(app App, m gateway.Match, r *http.Request, answer *explain.Answer) (rejection error) {
	if m.Routing.Ambiguity == nil || m.Route.RespondsToPreflight(r) {
		return nil
	}

	for _, bypass := range m.Routing.Ambiguity.Bypasses {
		guards, err := app.Policies().chains.ExplainBypass(bypass, r)
		rejection = cmp.Or(rejection, err)
		if len(guards) == 0 {
			continue
		}
		answer.Notes = append(answer.Notes, fmt.Sprintf(
			"the request must first pass %s of route %s, which guards this path of the application as %s; "+
				"to open the path, list it on route %s",
			strings.Join(guards, ", "), bypass.Route.Resource.Name, bypass.Path, m.Route.Resource.Name,
		))
	}
	return rejection
}
