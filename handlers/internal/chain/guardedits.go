package chain

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
)

// guardEdits are the changes that the guards of other routes have made to copies of a request. The request itself needs
// them too: a key that a guard removes must not reach the upstream, nor the client's value of a header that it sets.
type guardEdits struct {
	headers        []headerEdit
	removedCookies []string // names
	removedParams  []string // name=value, as in the query
	watches        request.Watches

	// ownCredentials are checked by steps of the request's own route, which also decide whether they are forwarded.
	ownCredentials request.Credentials
}

// headerEdit has the values of a header before and after the guards. nil stands for none.
type headerEdit struct {
	name          string
	before, after []string
}

// mayNeedCredentials reports whether a step may need a credential that the guard of another route removes.
func mayNeedCredentials(st step) bool {
	return st.traits.IdentifiesClients || (st.traits.ChecksClients() && !st.traits.ChecksAddress)
}

// record notes how verified differs from r, of which it is a copy. It leaves out identityHeaders, which are set at
// once.
func (e *guardEdits) record(r, verified *http.Request, identityHeaders []string) {
	note := func(name string) {
		edit := headerEdit{name: name, before: r.Header[name], after: verified.Header[name]}
		if name != "Cookie" && !slices.Contains(identityHeaders, name) && !slices.Equal(edit.before, edit.after) {
			e.headers = append(e.headers, edit)
		}
	}
	for name := range r.Header {
		note(name)
	}
	for name := range verified.Header {
		if r.Header[name] == nil {
			note(name)
		}
	}

	e.removedCookies = append(e.removedCookies, missingFrom(cookieNames(verified), cookieNames(r))...)
	if verified.URL.RawQuery != r.URL.RawQuery {
		e.recordRemovedParams(r.URL.RawQuery, verified.URL.Query())
	}
}

// recordRemovedParams notes the parameters of a query whose values are not among those kept.
func (e *guardEdits) recordRemovedParams(rawQuery string, kept url.Values) {
	for pair := range strings.SplitSeq(rawQuery, "&") {
		parsed, _ := url.ParseQuery(pair) // a malformed pair is no credential
		for name, values := range parsed {
			if !slices.Contains(kept[name], values[0]) {
				e.removedParams = append(e.removedParams, pair)
			}
		}
	}
}

// cookieNames lists the names of a request's cookies, including those that package http rejects.
func cookieNames(r *http.Request) (names []string) {
	for _, line := range r.Header["Cookie"] {
		for pair := range strings.SplitSeq(line, ";") {
			name, _, _ := strings.Cut(pair, "=")
			names = append(names, strings.TrimSpace(name))
		}
	}
	return names
}

// missingFrom returns those of all that kept lacks.
func missingFrom(kept, all []string) []string { return slices.DeleteFunc(all, memberOf(kept)) }

// memberOf returns a function that reports in constant time whether a string is in list, whose length a client chooses.
func memberOf(list []string) func(string) bool {
	set := make(map[string]bool, len(list))
	for _, item := range list {
		set[item] = true
	}
	return func(item string) bool { return set[item] }
}

// applyBefore returns a handler that makes the edits that have been recorded by then, and calls next.
func (e *guardEdits) applyBefore(next caddyhttp.Handler) caddyhttp.Handler {
	return caddyhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
		e.apply(r)
		return next.ServeHTTP(w, r)
	})
}

func (e *guardEdits) apply(r *http.Request) {
	for _, edit := range e.headers {
		switch {
		case !slices.Equal(r.Header[edit.name], edit.before): // a step of the request's own route has set it since
		case edit.after == nil:
			delete(r.Header, edit.name)
		default:
			r.Header[edit.name] = edit.after
		}
	}

	if len(e.removedCookies) > 0 {
		request.DropCookies(r, 0, memberOf(e.removedCookies))
	}
	if len(e.removedParams) > 0 {
		pairs := strings.Split(r.URL.RawQuery, "&")
		r.URL.RawQuery = strings.Join(missingFrom(e.removedParams, pairs), "&")
		r.RequestURI = r.URL.RequestURI() // later handlers log it
	}
}
