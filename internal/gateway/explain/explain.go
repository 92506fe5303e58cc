// Package explain has the words in which a server tells where a request would go, and why. It decides nothing:
// package gateway routes the request.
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

// Request is what is asked about.
type Request struct {
	Method string `json:"method"`
	// URL may lack its scheme, which is http then, or also its host, which is localhost then.
	URL string `json:"url"`
	// Headers are lines as in "Accept: text/html".
	Headers []string `json:"headers,omitempty"`
	Body    string   `json:"body,omitempty"`
	// Namespace is that of a site which has one. Default: that of the host.
	Namespace string `json:"namespace,omitempty"`
}

// Answer is where the request goes.
type Answer struct {
	Method string `json:"method"`
	URL    string `json:"url"`
	// Status is what the client gets if no route takes the request, 0 if one does.
	Status int `json:"status,omitempty"`
	// Error says why.
	Error string `json:"error,omitempty"`
	// Domain is the one that has the host.
	Domain *Domain `json:"domain,omitempty"`
	// Namespace is where routes are looked for.
	Namespace string `json:"namespace,omitempty"`
	// Because says why it is this namespace.
	Because string `json:"because,omitempty"`
	Route   *Route `json:"route,omitempty"`
	// Steps are the policies and modules of `use`, in the order in which they see the request.
	Steps []Step `json:"steps"`
	// Module runs after the steps: the first of the field modules, or a Worker with origin: true. Hooks are
	// what it has.
	Module  string   `json:"module,omitempty"`
	Hooks   []string `json:"hooks,omitempty"`
	Service string   `json:"service,omitempty"`
	// Upstreams are the URLs that the request can be sent to, after rewriting.
	Upstreams []string `json:"upstreams"`
	// Split has the shares of a route with that field. Steps then has only what they have in common.
	Split []Share `json:"split,omitempty"`
	// Notes are what can change that.
	Notes []string `json:"notes"`
	// Others are near, but do not get the request.
	Others []Other `json:"others"`
}

// Share is where a part of the requests goes. Its fields continue those of [Answer].
type Share struct {
	Percent   float64  `json:"percent"`
	Status    int      `json:"status,omitempty"`
	Error     string   `json:"error,omitempty"`
	Steps     []Step   `json:"steps"`
	Service   string   `json:"service,omitempty"`
	Upstreams []string `json:"upstreams"`
}

// Domain is a domain that has a host.
type Domain struct {
	Namespace string   `json:"namespace"`
	Name      string   `json:"name"`
	Patterns  []string `json:"patterns"`
	Priority  int      `json:"priority"`
}

// Route is the route that takes the request.
type Route struct {
	Name string `json:"name"`
	// Path is the one of its paths that fits.
	Path    string   `json:"path"`
	Methods []string `json:"methods"`
	// Host is the one of its hosts that fits, if it has any.
	Host string `json:"host,omitempty"`
	When string `json:"when,omitempty"`
}

// Whether a step runs.
const (
	Runs    = "runs"
	Skipped = "skipped"
	Depends = "depends"
)

// Step is a step of a list `use`.
type Step struct {
	// Of is the resource that has the list, as in "route default/shop".
	Of string `json:"of"`
	// Policy is its name; "module" for a module.
	Policy string   `json:"policy"`
	Module string   `json:"module,omitempty"`
	Hooks  []string `json:"hooks,omitempty"`
	When   string   `json:"when,omitempty"`
	// State is one of runs, skipped and depends.
	State string `json:"state"`
	// Why says so for the last two.
	Why string `json:"why,omitempty"`
}

// Other is a resource that is near.
type Other struct {
	Kind      string `json:"kind"`
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Why       string `json:"why"`
}

// HTTP makes the request as a server gets it.
func (q Request) HTTP(ctx context.Context) (*http.Request, error) {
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
	return r, nil
}

// completeURL completes a URL that people have shortened.
func completeURL(text string) string {
	switch {
	case strings.HasPrefix(text, "/"):
		return "http://localhost" + text
	case !strings.Contains(text, "://"):
		return "http://" + text
	}
	return text
}
