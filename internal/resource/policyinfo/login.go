package policyinfo

import "strings"

// Login describes credentials that a browser sends with every request to a host, also to routes that do not need them.
// The upstream of such a route could replay them, so the gateway withholds them.
type Login struct {
	// Cookie is the name of a session's first cookie, or "".
	Cookie string
	// Htpasswd is the name of the secret that lists the users of Basic authentication, or "".
	Htpasswd string
}

// LoginHandler is a handler that has a [Login], as those of oidc and basic-auth do.
type LoginHandler interface {
	Login() Login
}

// PasswordChecker is a handler without a phase that may read a Basic login, as that of caddy does for basic_auth. See
// [Traits.MayCheckPasswords].
type PasswordChecker interface {
	MayCheckPasswords() bool
}

// HasCookie reports whether a cookie is one of the login's: a part of the session, the marker of a logout, or one of
// the cookies of a pending login.
func (l Login) HasCookie(name string) bool {
	suffix, hasPrefix := strings.CutPrefix(name, l.Cookie)
	if l.Cookie == "" || !hasPrefix {
		return false
	}

	switch suffix {
	case "", ".1", ".2":
		return true
	}
	isMarker := strings.HasSuffix(suffix, ".out") // a domain may precede that
	isPending := strings.HasPrefix(suffix, ".login.") || strings.HasPrefix(suffix, ".pending.")
	return isPending || (isMarker && suffix[0] == '.')
}
