package auth

import (
	"net/http"
	"strings"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
)

// token returns the token of a request or "", and reports whether the request has more than one. The Authorization
// header takes precedence over the query, and that over the cookie.
func (j *JWT) token(r *http.Request) (text string, several bool) {
	if hasAuthorization(r) {
		lines := r.Header[authorization]
		return bearerToken(strings.Join(lines, "")), len(lines) > 1
	}

	if found := j.tokensInQuery(r); found.last != "" {
		return found.last, found.conflicting
	}

	if j.Cookie == "" {
		return "", false
	}
	if values := request.CookieValues(r, j.Cookie); len(values) > 0 {
		text = values[0]
	}
	return text, false
}

func hasAuthorization(r *http.Request) bool { return strings.Join(r.Header[authorization], "") != "" }

// readsCookie reports whether the token is read from the cookie.
func (j *JWT) readsCookie(r *http.Request) bool {
	return j.Cookie != "" && !hasAuthorization(r) && j.tokensInQuery(r).last == ""
}

// tokensInQuery collects the tokens in the parameter KeyQuery, including one that an earlier step has removed from it.
func (j *JWT) tokensInQuery(r *http.Request) (found foundKeys) {
	if j.KeyQuery == "" {
		return found
	}

	found.add(r.URL.Query()[j.KeyQuery]...)
	found.add(request.StateOf(r).RemovedCredential(j.queryLocation()))
	return found
}

// removeQueryToken removes the parameter KeyQuery from a request, whether or not its token was verified. It saves the
// token in the request's state, where later jwt steps find it.
func (j *JWT) removeQueryToken(r *http.Request) {
	if token := j.tokensInQuery(r).last; token != "" {
		request.StateOf(r).AddRemovedCredential(j.queryLocation(), token)
	}
	removeParam(r, j.KeyQuery)
}

// queryLocation identifies the parameter KeyQuery among the locations of removed credentials.
func (j *JWT) queryLocation() string { return "jwt?" + j.KeyQuery }
