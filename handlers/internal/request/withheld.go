package request

import (
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// A browser sends the cookies and the password of a login to all routes of a host. They are taken out of a request once
// no step needs them, and kept in its state, because the request may still meet their login: in the steps of a service
// that a hook chooses, or in a later directive of the site.

// withheldLogins are the credentials that have been taken out of a request. Copies of the request share them.
type withheldLogins struct {
	cookies       []string // name=value
	authorization []string
}

func (s *State) withheldLogins() withheldLogins {
	if s.optional == nil || s.optional.withheld == nil {
		return withheldLogins{}
	}
	return *s.optional.withheld
}

// WithholdLoginCookies takes the cookies of all logins of the namespace out of a request.
func WithholdLoginCookies(m *gateway.Match, r *http.Request) {
	if !m.HasLogins() || r.Header["Cookie"] == nil {
		return
	}

	var found []string
	for login := range m.Logins(r.Host) {
		for _, line := range r.Header["Cookie"] {
			for pair := range strings.SplitSeq(line, ";") {
				if login.HasCookie(cookieName(pair)) {
					found = append(found, strings.TrimSpace(pair))
				}
			}
		}
	}
	if found == nil {
		return
	}

	// Several logins can have the same cookie.
	slices.Sort(found)
	found = slices.Compact(found)
	names := make(map[string]bool, len(found))
	for _, pair := range found {
		names[cookieName(pair)] = true
	}
	DropCookies(r, 0, func(name string) bool { return names[name] })

	state := StateOf(r)
	withheld := state.withheldLogins()
	withheld.cookies = append(found, withheld.cookies...)
	state.ensureOptional().withheld = new(withheld)
}

// RestoreLoginCookies puts the withheld cookies of one login back into a request.
func RestoreLoginCookies(r *http.Request, login policyinfo.Login) {
	state := StateOf(r)
	withheld := state.withheldLogins()
	if withheld.cookies == nil {
		return
	}

	var remaining []string
	lines := slices.Clone(r.Header["Cookie"])
	for _, pair := range withheld.cookies {
		if login.HasCookie(cookieName(pair)) {
			lines = append(lines, pair)
		} else {
			remaining = append(remaining, pair)
		}
	}
	if lines != nil {
		r.Header["Cookie"] = []string{strings.Join(lines, "; ")}
	}

	withheld.cookies = remaining
	state.optional.withheld = new(withheld)
}

// UserLists looks up names in htpasswd files.
type UserLists interface {
	// MayList reports whether the file in a secret has a user, or cannot be read.
	MayList(r *http.Request, namespace, secret, user string) bool
}

// WithholdPasswords takes each Basic login out of a request whose name is listed by the htpasswd file of a route with
// the request's host. Verifying the password would let any client make any route compute hashes. sent has the values of
// Authorization that the client has sent; any others are those of steps, and stay.
func WithholdPasswords(m *gateway.Match, r *http.Request, sent []string, lists UserLists) {
	if !m.HasLogins() || sent == nil || StateOf(r).ForwardsPassword {
		return
	}

	var kept, found []string
	values := r.Header["Authorization"]
	for i, value := range values {
		switch {
		case slices.Contains(sent, value) && hasListedUser(m, r, value, lists):
			if found == nil {
				kept = slices.Clone(values[:i])
			}
			found = append(found, value)
		case found != nil:
			kept = append(kept, value)
		}
	}
	if found == nil {
		return
	}

	r.Header["Authorization"] = kept
	if len(kept) == 0 {
		delete(r.Header, "Authorization")
	}

	state := StateOf(r)
	withheld := state.withheldLogins()
	withheld.authorization = found
	state.ensureOptional().withheld = new(withheld)
}

// hasListedUser reports whether a value of Authorization is the Basic login of a user of the namespace.
func hasListedUser(m *gateway.Match, r *http.Request, authorization string, lists UserLists) bool {
	const scheme = "Basic "
	if len(authorization) < len(scheme) || !strings.EqualFold(authorization[:len(scheme)], scheme) {
		return false
	}
	user, _, isValid := (&http.Request{Header: http.Header{"Authorization": {authorization}}}).BasicAuth()
	if !isValid {
		return false
	}

	for login := range m.Logins(r.Host) {
		if login.Htpasswd != "" && lists.MayList(r, m.Namespace(), login.Htpasswd, user) {
			return true
		}
	}
	return false
}

// RestorePasswords undoes [WithholdPasswords], and returns the values of Authorization that it has put back. It does
// nothing if the request has that header, which a step may have set since.
func (s *State) RestorePasswords(r *http.Request) (restored []string) {
	withheld := s.withheldLogins()
	if withheld.authorization == nil || r.Header["Authorization"] != nil {
		return nil
	}

	restored = withheld.authorization
	r.Header["Authorization"] = slices.Clone(restored)
	withheld.authorization = nil
	s.optional.withheld = new(withheld)
	return restored
}
