package chain

import (
	"net/http"
	"slices"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
)

// Another reading of a path may lead to another application. So of all that the steps of its route change, the request
// takes over only the removal of keys and tokens. Passwords and the cookies of logins are withheld instead, because the
// site's later directives may need them; see logins.go.

// recordRemovedKeys notes the keys and tokens that the steps of other have removed from verified, a copy of r.
func (e *guardEdits) recordRemovedKeys(r, verified *http.Request, other *compiled) {
	hadPassword := request.StateOf(verified).RemovedLogin() != nil
	for _, name := range other.credentials.Headers {
		isRemoved := r.Header[name] != nil && verified.Header[name] == nil
		isPassword := hadPassword && name == "Authorization"
		if isRemoved && !isPassword && !slices.Contains(e.ownCredentials.Headers, name) {
			e.headers = append(e.headers, headerEdit{name: name, before: r.Header[name]})
		}
	}

	removedCookies := missingFrom(cookieNames(verified), cookieNames(r))
	e.removedCookies = append(e.removedCookies, slices.DeleteFunc(removedCookies, other.isLoginCookie)...)

	if verified.URL.RawQuery != r.URL.RawQuery {
		sent, kept := r.URL.Query(), verified.URL.Query()
		for _, name := range e.ownCredentials.Params {
			kept[name] = sent[name]
		}
		e.recordRemovedParams(r.URL.RawQuery, kept)
	}
}

// isLoginCookie reports whether a cookie belongs to the login of a step.
func (c *compiled) isLoginCookie(name string) bool {
	return slices.ContainsFunc(c.steps, func(st step) bool { return st.traits.Login.HasCookie(name) })
}

// credentialsAlwaysRead returns the places from which the steps without a condition read credentials.
func (c *compiled) credentialsAlwaysRead() (places request.Credentials) {
	for _, st := range c.steps {
		if st.when != nil {
			continue
		}
		for _, name := range st.traits.CredentialHeaders {
			places.Headers = append(places.Headers, http.CanonicalHeaderKey(name))
		}
		places.Params = append(places.Params, st.traits.CredentialParams...)
	}
	return places
}
