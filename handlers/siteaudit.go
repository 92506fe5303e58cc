package handlers

import (
	"net/http"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/site"
	"github.com/dgate-io/caddy-dgate/internal/gateway/audit"
)

const siteCaveat = "a site responds before dgate, so no guard runs there: " +
	"move dgate into its handle or route block (see unreachable-directive)"

// AuditSites adds caveats and notes about requests that, because of how a site is configured, bypass a guard or one of
// the site's own rules. All servers must be provisioned.
func AuditSites(ctx caddy.Context, report *audit.Report) {
	auditInterceptions(ctx, report)
	auditOpenSites(ctx, report)
}

// auditInterceptions adds a caveat to the guarded endpoints whose requests another directive takes before dgate.
func auditInterceptions(ctx caddy.Context, report *audit.Report) {
	hostsByNamespace := map[string][]string{}
	for _, n := range report.Namespaces {
		hostsByNamespace[n.Name] = n.Hosts
	}

	for _, server := range serversOf(ctx) {
		hosts := []string{"*"} // for a site without a host
		for _, place := range site.FindPlaces(server, isGateway) {
			hosts = append(hosts, place.Hosts...)
		}

		for i := range report.Endpoints {
			endpoint := &report.Endpoints[i]
			if len(endpoint.Guards) == 0 || strings.HasSuffix(endpoint.Caveat, siteCaveat) {
				continue
			}

			hidesEndpoint := func(host string) bool {
				return siteHidesEndpoint(server, host, endpoint, hostsByNamespace[endpoint.Namespace])
			}
			if slices.ContainsFunc(hosts, hidesEndpoint) {
				endpoint.Caveat = strings.TrimPrefix(endpoint.Caveat+"; "+siteCaveat, "; ")
			}
		}
	}
}

func isGateway(h caddyhttp.MiddlewareHandler) bool { return caddy.GetModuleName(h) == "dgate" }

// siteHidesEndpoint reports whether the site of a host would serve an endpoint, were it not for an earlier directive
// that responds first. The endpoint's pattern is used as the request path, so a block that takes only some of its
// paths, such as static files, does not count.
func siteHidesEndpoint(server *caddyhttp.Server, host string, endpoint *audit.Endpoint, namespaceHosts []string) bool {
	method := http.MethodGet
	if len(endpoint.Methods) > 0 && endpoint.Methods[0] != "*" {
		method = endpoint.Methods[0]
	}

	overlaps := func(pattern string) bool { return matchesHost(pattern, host) || matchesHost(host, pattern) }
	hiddenGateway, ok := site.InterceptedHandler(server, isGateway, method, host, endpoint.Path).(*Gateway)
	if !ok {
		return false // no dgate handler is hidden
	}

	// The endpoint is affected only if the hidden handler would serve its host and namespace.
	switch {
	case len(endpoint.Hosts) > 0 && !slices.ContainsFunc(endpoint.Hosts, overlaps):
		return false
	case hiddenGateway.Namespace != "":
		return hiddenGateway.Namespace == endpoint.Namespace
	default:
		return slices.ContainsFunc(namespaceHosts, overlaps)
	}
}
