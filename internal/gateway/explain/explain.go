// Package explain defines the request and the answer with which a server says where a request would go, and why. It
// decides nothing: package gateway routes the request.
package explain

import (
	"cmp"
	"context"
	"crypto/tls"
	"net/http"
	"net/url"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Request describes the HTTP request to explain.
type Request struct {
	Method string `json:"method"`
	// URL may omit its scheme, which defaults to http, and also its host, which defaults to localhost.
	URL string `json:"url"`
	// Headers are lines as in "Accept: text/html".
	Headers []string `json:"headers,omitempty"`
	Body    string   `json:"body,omitempty"`
	// Namespace is set for a site that selects a namespace. By default, the host selects it.
	Namespace string `json:"namespace,omitempty"`
}

// Answer says where the request goes.
type Answer struct {
	Method string `json:"method"`
	URL    string `json:"url"`

	// Status is the status that the client gets if no route takes the request, or 0 if one does.
	Status int `json:"status,omitempty"`
	// Error is the reason for Status.
	Error string `json:"error,omitempty"`

	// Domain is the domain that matches the host.
	Domain *Domain `json:"domain,omitempty"`
	// Namespace is the namespace in which routes are looked up.
	Namespace string `json:"namespace,omitempty"`
	// Because says why that namespace was selected.
	Because string `json:"because,omitempty"`
	Route   *Route `json:"route,omitempty"`

	// Steps are the policies and modules of `use`, in the order in which they see the request.
	Steps []Step `json:"steps"`
	// Module runs after the steps: the first of the field modules, or a Worker with origin: true. Hooks names its
	// hooks.
	Module  string   `json:"module,omitempty"`
	Hooks   []string `json:"hooks,omitempty"`
	Service string   `json:"service,omitempty"`

	// Upstreams are the URLs that the request can be sent to, after rewriting.
	Upstreams []string `json:"upstreams"`
	// Split has the shares of a route with that field. Steps then has only what they have in common.
	Split []Share `json:"split,omitempty"`

	// Notes mention what can change the result, such as a hook that chooses the upstream.
	Notes []string `json:"notes"`
	// Others are similar resources that do not get the request.
	Others []Other `json:"others"`
}

// Share says where one share of a split goes. Its fields continue those of [Answer].
type Share struct {
	Percent   float64  `json:"percent"`
	Status    int      `json:"status,omitempty"`
	Error     string   `json:"error,omitempty"`
	Steps     []Step   `json:"steps"`
	Service   string   `json:"service,omitempty"`
	Upstreams []string `json:"upstreams"`
}

// Domain is the domain that matches the request's host.
type Domain struct {
	Namespace string   `json:"namespace"`
	Name      string   `json:"name"`
	Patterns  []string `json:"patterns"`
	Priority  int      `json:"priority"`
}

// Route is the route that takes the request.
type Route struct {
	Name string `json:"name"`
	// Path is the route's path pattern that matches.
	Path    string   `json:"path"`
	Methods []string `json:"methods"`
	// Host is the route's host pattern that matches, if it has any.
	Host string `json:"host,omitempty"`
	When string `json:"when,omitempty"`
}

// The values of [Step.State], which say whether a step runs.
const (
	Runs    = "runs"
	Skipped = "skipped"
	Depends = "depends"
)

// Step is a step of a list `use`.
type Step struct {
	// Of is the resource that has the list, as in "route default/shop".
	Of string `json:"of"`
	// Policy is the name of the policy, or "module" for a module.
	Policy string   `json:"policy"`
	Module string   `json:"module,omitempty"`
	Hooks  []string `json:"hooks,omitempty"`
	When   string   `json:"when,omitempty"`
	// State is one of runs, skipped and depends.
	State string `json:"state"`
	// Why gives the reason for the states skipped and depends.
	Why string `json:"why,omitempty"`
}

// Other is a resource that nearly matches the request. Why gives the reason that the resource does not get the request.
type Other struct {
	Kind      string `json:"kind"`
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Why       string `json:"why"`
}

// ToHTTPRequest builds the request in the form in which a server would receive it.
func (q Request) ToHTTPRequest(ctx context.Context) (*http.Request, error) {
	u, err := url.Parse(completeURL(q.URL))
	if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
		return nil, resource.Errorf(
			resource.BadRequest, "%q is not a request URL such as http://shop.example/cart?id=7", q.URL,
		)
	}

	r, err := http.NewRequestWithContext(ctx, strings.ToUpper(q.Method), u.String(), strings.NewReader(q.Body))
	if err != nil || q.Method == "" {
		return nil, resource.Errorf(resource.BadRequest, "%q is not a method such as GET", q.Method)
	}

	for _, line := range q.Headers {
		name, value, ok := strings.Cut(line, ":")
		name = strings.TrimSpace(name)
		if !ok || name == "" || strings.ContainsAny(name, " \t\r\n") {
			return nil, resource.Errorf(resource.BadRequest, "%q is not a header such as 'Accept: text/html'", line)
		}
		r.Header.Add(name, strings.TrimSpace(value))
	}
	toServerForm(r, u)
	return r, nil
}

// toServerForm turns r, a client's request for the URL u, into the request that a server would receive.
func toServerForm(r *http.Request, u *url.URL) {
	if host := r.Header.Get("Host"); host != "" {
		r.Host = host
		r.Header.Del("Host")
	}
	if u.Scheme == "https" {
		r.TLS = &tls.ConnectionState{ServerName: u.Hostname(), HandshakeComplete: true}
	}

	r.URL.Path = cmp.Or(r.URL.Path, "/")
	r.RequestURI = r.URL.RequestURI()

	// A server receives a URL without these parts.
	r.URL.Scheme = ""
	r.URL.Host = ""
	r.URL.User = nil
	r.URL.Fragment = ""
	r.URL.RawFragment = ""
}

// completeURL adds the default scheme and host to a URL that lacks them.
func completeURL(text string) string {
	switch {
	case strings.HasPrefix(text, "/"):
		return "http://localhost" + text
	case !strings.Contains(text, "://"):
		return "http://" + text
	}
	return text
}
