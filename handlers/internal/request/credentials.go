package request

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Credentials are the headers and query parameters from which the steps of a chain read credentials.
type Credentials struct{ Headers, Params []string }

// keyHeaders are where the SDKs of providers put a key.
var keyHeaders = []string{"Authorization", "X-Api-Key", "Api-Key", "X-Goog-Api-Key"}

// WithholdCredentials removes the client's credentials from a request that is about to be proxied, and leaves what steps and
// hooks have set. If the service has no credential, the client's key passes, because it can only be meant for the provider.
// user is the ID of the authenticated user, or "". It replaces the header and the URL of r.
func (e *Extra) WithholdCredentials(r *http.Request, user string) {
	service := cmp.Or(StateOf(r).Extra().target, e.RouteService) // the detached request of a cache has no target
	r.Header = r.Header.Clone()
	e.withholdCookies(r.Header, service)
	var headers, params []string
	if service.Credential != nil {
		headers, params = slices.Concat(keyHeaders, e.Credentials.Headers), e.Credentials.Params
	} else if loggedIn(r, user) {
		headers = []string{"Authorization"}
	}
	for _, name := range headers {
		if slices.Contains(e.Sent.Values(name), r.Header.Get(name)) {
			r.Header.Del(name)
		}
	}
	if params != nil {
		r.URL = new(*r.URL)
		r.URL.RawQuery = strings.Join(slices.DeleteFunc(strings.Split(r.URL.RawQuery, "&"), func(pair string) bool {
			name, _, _ := strings.Cut(pair, "=")
			name, _ = url.QueryUnescape(name)
			return slices.Contains(params, name)
		}), "&")
	}
}

// loggedIn reports whether Authorization has a JWT or a password for the gateway.
func loggedIn(r *http.Request, user string) bool {
	if name, _, basic := r.BasicAuth(); basic {
		return user != "" && name == user
	}
	return (user != "" || StateOf(r).verified != 0) && strings.Contains(r.Header.Get("Authorization"), " eyJ")
}

// withholdCookies removes the client's cookies, except that of the service's load balancer.
func (e *Extra) withholdCookies(h http.Header, service *resource.Service) {
	if e.Sent["Cookie"] == nil {
		return
	}
	pairs := func(h http.Header) []string { return strings.Split(strings.Join(h["Cookie"], ";"), ";") }
	selection := gjson.GetBytes(service.Proxy, "load_balancing.selection_policy")
	sticky, prefix := selection.Get("policy").Str == "cookie", cmp.Or(selection.Get("name").Str, "lb")+"="
	withheld := map[string]bool{"": true}
	for _, pair := range pairs(e.Sent) {
		pair = strings.TrimSpace(pair)
		withheld[pair] = !sticky || !strings.HasPrefix(pair, prefix)
	}
	kept := slices.DeleteFunc(pairs(h), func(pair string) bool { return withheld[strings.TrimSpace(pair)] })
	if h.Del("Cookie"); len(kept) > 0 {
		h.Set("Cookie", strings.TrimSpace(strings.Join(kept, ";")))
	}
}
