package policy

import (
	"net/http"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/auth/identity"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// ClientIP returns the client's IP address, as Caddy determines it with trusted_proxies.
func ClientIP(r *http.Request) string { return request.ClientIP(r) }

// PathParam returns the decoded value of a parameter of the route's pattern, such as id in /orders/{id}, or "".
func PathParam(r *http.Request, name string) string {
	if chain := request.StateOf(r).Chain; chain != nil {
		return chain.Params.Param(chain.Match.Routing, name)
	}
	return ""
}

// User returns the ID of the user or consumer that an earlier step has authenticated, or "".
func User(r *http.Request) string { return request.IdentityOf(r).Subject }

// Authenticate records that a handler has verified the identity of a request. The claims replace those of an earlier
// step, as ctx.claims in modules and as the placeholders {http.auth.user.*}. The claim "sub" is the user's ID, by which
// rate limits count. Caches keep the responses for different claims apart.
func Authenticate(r *http.Request, verifier Handler, claims map[string]string) {
	all := make(identity.Claims, len(claims))
	for name, value := range claims {
		all[name] = value
	}
	if tags, ok := claims["tags"]; ok { // a list, like the tags of a consumer
		all["tags"] = identity.Words(tags)
	}
	request.SetIdentity(r, verifier, identity.OfUser(all))
}

// OtherLabel replaces the label values of a route's counter beyond the first 50.
const OtherLabel = "(other)"

// Count increments one of [Spec.Counters] for the route of a request.
func Count(r *http.Request, counter, label string) { Add(r, counter, label, 1) }

// Add is [Count] with an amount. A negative one is ignored.
func Add(r *http.Request, counter, label string, n int) {
	if n >= 0 {
		request.StateOf(r).Stats.Add(counter, label, uint64(n))
	}
}

// AcceptsGzip reports whether the request's Accept-Encoding allows gzip.
func AcceptsGzip(r *http.Request) bool { return httpmsg.AcceptsGzip(r.Header) }

// Log sets a field of the access log's dgate object, and the placeholder {http.dgate.<name>}.
func Log(r *http.Request, name, value string) { request.StateOf(r).SetField(name, value) }
