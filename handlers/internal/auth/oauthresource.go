package auth

import (
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
)

// protectedResource is the metadata of RFC 9728, with which OAuth clients such as those of MCP find the issuer.
type protectedResource struct {
	Resource string   `json:"resource"`
	Issuers  []string `json:"authorization_servers"`
	Methods  []string `json:"bearer_methods_supported"`
	Scopes   []string `json:"scopes_supported,omitempty"`

	path, url string // where the metadata is served
}

const metadataPrefix = "/.well-known/oauth-protected-resource"

// newProtectedResource validates the "resource" and "scopes" options of a jwt policy, and returns the OAuth metadata
// that they describe. It returns nil if "resource" is not set.
func newProtectedResource(options *JWT) (*protectedResource, error) {
	if options.Resource == "" && options.Scopes != nil {
		return nil, policy.OptionError(
			"scopes", "needs resource, and is only advertised: to require a scope, write claims: { scope: read }",
		)
	}
	if options.Resource == "" {
		return nil, nil
	}

	u, err := url.Parse(options.Resource)
	plainURL := err == nil && isWebURL(u) && u.User == nil
	if !plainURL || strings.ContainsAny(options.Resource, "?#{*\"\\ ") {
		return nil, policy.OptionError(
			"resource",
			"must be the URL that clients use, without a query or fragment, such as https://api.example.com/mcp",
		)
	}
	if options.Issuer == "" {
		return nil, policy.OptionError("resource", "needs issuer, where clients get their tokens")
	}

	metadata := &protectedResource{
		Resource: options.Resource,
		Issuers:  []string{options.Issuer},
		Methods:  []string{"header"},
	}
	// Advertise the scopes that the "claims" option requires, unless the "scopes" option lists others.
	required := stringClaims(options.Claims)
	metadata.Scopes = strings.Fields(required["scope"] + " " + required["scp"])
	if options.Scopes != nil {
		metadata.Scopes = strings.Fields(strings.Join(options.Scopes, " "))
	}

	metadata.path = strings.TrimSuffix(metadataPrefix+u.Path, "/")
	metadata.url = strings.TrimSuffix(u.Scheme+"://"+u.Host+metadataPrefix+u.EscapedPath(), "/")
	return metadata, nil
}

// isMetadataRequest reports whether r asks for the metadata. p may be nil.
func (p *protectedResource) isMetadataRequest(r *http.Request) bool {
	return p != nil && strings.TrimSuffix(r.URL.Path, "/") == p.path
}

// serveMetadata responds with the metadata, which is public.
func (p *protectedResource) serveMetadata(w http.ResponseWriter, r *http.Request) error {
	h := w.Header()
	if h["Access-Control-Allow-Origin"] == nil {
		h.Set("Access-Control-Allow-Origin", "*")
	}

	switch r.Method {
	case http.MethodGet, http.MethodHead:
		h.Set("Content-Type", "application/json")
		return json.NewEncoder(w).Encode(p)
	case http.MethodOptions: // browsers ask before they send MCP-Protocol-Version
		h.Set("Access-Control-Allow-Headers", "*")
		w.WriteHeader(http.StatusNoContent)
		return nil
	}

	h.Set("Allow", "GET, HEAD, OPTIONS")
	return policy.Reject(http.StatusMethodNotAllowed, "The metadata of a protected resource can only be read.")
}

// extendChallenge extends a Bearer challenge with the URL of the metadata and with the scopes. p may be nil.
func (p *protectedResource) extendChallenge(challenge string) string {
	if p == nil {
		return challenge
	}

	// The challenge already has parameters unless it is the bare scheme.
	if challenge != "Bearer" {
		challenge += ","
	}
	challenge += ` resource_metadata="` + p.url + `"`
	if len(p.Scopes) > 0 {
		challenge += `, scope="` + quotedStringEscaper.Replace(strings.Join(p.Scopes, " ")) + `"`
	}
	return challenge
}

// addProtectedResource adds to a list a copy of p, the metadata of one method of an auth policy. If the list already
// has that resource, only p's issuer is added to it.
func addProtectedResource(all []*protectedResource, p *protectedResource) []*protectedResource {
	i := slices.IndexFunc(all, func(other *protectedResource) bool { return other.path == p.path })
	if i < 0 {
		return append(all, new(*p))
	}
	if !slices.Contains(all[i].Issuers, p.Issuers[0]) {
		all[i].Issuers = append(slices.Clip(all[i].Issuers), p.Issuers[0])
	}
	return all
}
