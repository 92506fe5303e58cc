package command

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/gateway/explain"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// maxExamplePaths limits the search for a URL to suggest, because explaining one request looks at all routes.
const maxExamplePaths = 100

// plainParameter matches a path parameter that has no regular expression.
var plainParameter = regexp.MustCompile(`\{[^{}:]+\}`)

// explainer is the part of the dgate app that tells how a request would be routed.
type explainer interface {
	Explain(ctx context.Context, request explain.Request) (*explain.Answer, error)
}

// suggestURL prints a URL at which a browser reaches one of the routes, if it finds one. It asks the router instead of
// sending a request, which could have side effects.
func (d *dev) suggestURL(ctx context.Context, resources manifest.Resources) {
	app, err := caddy.ActiveContext().App("dgate")
	if err != nil {
		return // Caddy is stopping
	}

	for _, path := range examplePaths(resources) {
		link := url.URL{Scheme: "http", Host: connectAddress(d.site), Path: path}
		answer, err := app.(explainer).Explain(ctx, explain.Request{Method: http.MethodGet, URL: link.String()})
		if err == nil && answer.Status == 0 { // a route takes the request
			d.screen.print("try " + link.String())
			return
		}
	}
}

// examplePaths returns paths that fit the routes' patterns. Those that need neither credentials nor a running upstream
// come first.
func examplePaths(resources manifest.Resources) []string {
	var selfContained, proxied, others []string
	for _, r := range resources {
		route, ok := r.Object.(*resource.Route)
		if !ok {
			continue
		}

		for _, pattern := range route.Paths {
			path := plainParameter.ReplaceAllString(strings.TrimSuffix(pattern, "*"), "example")
			switch {
			case strings.Contains(path, "{"): // no value fits every regular expression
			case !route.Public:
				others = append(others, path)
			case route.Service != "" || len(route.Split) > 0:
				proxied = append(proxied, path)
			default:
				selfContained = append(selfContained, path)
			}
		}
	}

	paths := slices.Concat(selfContained, proxied, others)
	return paths[:min(len(paths), maxExamplePaths)]
}

// connectAddress returns the address at which a local client reaches a listener, such as localhost:8080 for :8080.
func connectAddress(listen string) string {
	host, port, _ := net.SplitHostPort(listen) // findFreeAddress has checked it
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "localhost"
	}
	return net.JoinHostPort(host, port)
}
