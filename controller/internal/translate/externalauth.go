package translate

import (
	"cmp"
	_ "embed"
	"strings"

	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// authModule does external authentication. Caddy's forward_auth would need a restart to be enabled, and could then
// reach any address. The module calls only the service that the controller names.
//
//go:embed externalauth.js
var authModule []byte

// authCall holds the options of [authModule]. "The server" is the authentication server.
type authCall struct {
	Service string   `json:"service"`
	Path    string   `json:"path"`
	Copy    []string `json:"copy,omitempty"` // headers of the server's response, for the backend

	// A script cannot choose the Host header for a service, so each exact host has a service that sets it.
	ByHost  map[string]string `json:"byHost,omitempty"`
	Send    []string          `json:"send,omitempty"` // headers of the client, for the server
	MaxBody int32             `json:"maxBody,omitempty"`

	// Nginx makes the module ask as ingress-nginx does. Only then does it use the three options after it.
	Nginx    bool   `json:"nginx,omitempty"`
	Method   string `json:"method,omitempty"`
	SignIn   string `json:"signIn,omitempty"`
	ReturnTo string `json:"returnTo,omitempty"`
}

// externalAuthSteps translates an ExternalAuth filter into steps, which are the entries of a route's use list. It
// returns a problem if the filter is unsupported. If the authentication server cannot be resolved, it returns both the
// steps and a problem.
func (a *action) externalAuthSteps(filter *gatewayv1.HTTPExternalAuthFilter) ([]fields, *problem) {
	if filter.ExternalAuthProtocol != "HTTP" {
		return nil, unsupportedf("the protocol of ExternalAuth must be HTTP")
	}

	config := ptr.Deref(filter.HTTPAuthConfig, gatewayv1.HTTPAuthConfig{})
	call := authCall{
		Path:    strings.TrimRight(literalPattern("/"+strings.TrimLeft(config.Path, "/")), "/"),
		Send:    config.AllowedRequestHeaders,
		Copy:    config.AllowedResponseHeaders,
		MaxBody: ptr.Deref(filter.ForwardBody, gatewayv1.ForwardBodyConfig{}).MaxSize,
	}

	// Each exact host of the route gets its own service, which sends that host to the server in the Host header.
	call.ByHost = map[string]string{}
	for _, sc := range a.scopes {
		for _, host := range sc.hosts {
			if isExactHost(host) {
				withHost := forwarding{headers: []gatewayv1.HTTPHeader{{Name: "Host", Value: host}}}
				call.ByHost[host] = a.resolveService(filter.BackendRef, withHost)
			}
		}
	}

	// All other hosts share one service, which does not set the Host header.
	serverResources, unresolved := a.gateway.serviceResources(a.route, filter.BackendRef, forwarding{})
	a.referenceProblem = cmp.Or(a.referenceProblem, unresolved)
	return a.authSteps(call, serverResources), unresolved
}

// authSteps returns the guard that asks an authentication server. serverResources are the resources of that server,
// with its service last. If there are none, the caller fails the action, and the step only records which headers the
// backend trusts.
func (a *action) authSteps(call authCall, serverResources []*Resource) []fields {
	g := a.gateway
	if g.authModule == nil {
		body := fields{"payload": authModule, "moduleType": "javascript", "edition": originalEdition}
		g.authModule = g.buildResource("module", "external-auth", g.Ref, body)
	}

	if len(serverResources) > 0 {
		call.Service = serverResources[len(serverResources)-1].Name
	}
	a.neededResources = append(a.neededResources, serverResources...)
	a.neededResources = append(a.neededResources, g.authModule)
	return []fields{{"module": g.authModule.Name, "options": call, "guard": true}}
}
