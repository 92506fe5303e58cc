package auth

import (
	"fmt"
	"hash/crc32"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

const (
	// maxPendingBytes limits the cookies of pending logins, all of which the browser sends to the callback.
	maxPendingBytes = 6000
	// maxCookieBytes limits the cookies of pending logins together with all other cookies.
	maxCookieBytes = 14 << 10
)

// login is a pending login. Each browser tab has its own, in a cookie that is sent only to the callback.
type login struct {
	Verifier, Nonce string
	Return          string // path and query of the page that was opened
	End             time.Time
	// Demands and Tokens are the requirements of the step that began the login. Another step may serve the callback.
	Demands assurance   `json:",omitzero"`
	Tokens  tokenDemand `json:",omitzero"`
}

// loginMarker is a small cookie for the whole site that describes the cookie of a login. It lets other requests, which
// do not receive that cookie, delete it.
type loginMarker struct {
	state        string
	size         int    // approximate size of both cookies
	pageChecksum uint32 // checksum of the page that started the login
	path         string // path of the login cookie
}

// markerFormat is the format of a marker cookie's value: size, pageChecksum and path.
const markerFormat = "%d:%x:%s"

func (c clientCookies) loginCookieName(state string) string  { return c.name + ".login." + state }
func (c clientCookies) markerCookieName(state string) string { return c.name + ".pending." + state }

// loginCookiePath returns the path of a login cookie. Browsers accept a __Host- cookie only for the whole site.
func (c clientCookies) loginCookiePath(callback string) string {
	if isHostCookie(c.name) {
		return "/"
	}
	return (&url.URL{Path: callback}).EscapedPath()
}

// setLogin stores a pending login in the browser, with its marker, and deletes older ones if there is no room. callback
// is the path to which the identity provider redirects, and state is the OAuth parameter that identifies the login.
func (c clientCookies) setLogin(w http.ResponseWriter, r *http.Request, callback, state string, l *login) {
	const markerOverhead = 24 // numbers and separators
	value := c.cipher.seal("login "+state, l)
	maxAge := int(loginTimeout.Seconds())

	page, _, _ := strings.Cut(l.Return, "?")
	marker := loginMarker{pageChecksum: crc32.ChecksumIEEE([]byte(page)), path: c.loginCookiePath(callback)}
	loginName, markerName := c.loginCookieName(state), c.markerCookieName(state)
	marker.size = len(loginName) + len(value) + len(markerName) + len(marker.path) + markerOverhead

	c.set(w, loginName, marker.path, value, maxAge)
	markerValue := fmt.Sprintf(markerFormat, marker.size, marker.pageChecksum, marker.path)
	c.set(w, markerName, "/", markerValue, maxAge)
	c.evictLogins(w, r, marker)
}

// evictLogins deletes pending logins until the added one fits within maxPendingBytes and maxCookieBytes. Logins of the
// same page go first, so that a page that keeps reloading does not displace other tabs. Otherwise the oldest go first:
// browsers send the oldest cookies first.
func (c clientCookies) evictLogins(w http.ResponseWriter, r *http.Request, added loginMarker) {
	var samePage, otherPages []loginMarker
	used := added.size
	available := maxCookieBytes
	for _, cookie := range r.Cookies() {
		state, isMarker := strings.CutPrefix(cookie.Name, c.markerCookieName(""))
		if !isMarker {
			available -= len(cookie.Name) + len(cookie.Value)
			continue
		}

		m := loginMarker{state: state}
		if _, err := fmt.Sscanf(cookie.Value, markerFormat, &m.size, &m.pageChecksum, &m.path); err != nil {
			continue
		}
		used += m.size
		if m.pageChecksum == added.pageChecksum {
			samePage = append(samePage, m)
		} else {
			otherPages = append(otherPages, m)
		}
	}

	for _, m := range slices.Concat(samePage, otherPages) {
		if used <= min(available, maxPendingBytes) {
			return
		}
		c.deleteLogin(w, m.path, m.state)
		used -= m.size
	}
}

// deleteLogin deletes the cookie of a pending login, which has the given path, and its marker.
func (c clientCookies) deleteLogin(w http.ResponseWriter, path, state string) {
	const expireNow = -1
	c.set(w, c.markerCookieName(state), "/", "", expireNow)
	c.set(w, c.loginCookieName(state), path, "", expireNow)
}

// takeLogin returns the pending login for an OAuth state, and deletes its cookies. It returns nil if there is none.
func (c clientCookies) takeLogin(w http.ResponseWriter, r *http.Request, callback, state string) *login {
	cookie, err := r.Cookie(c.loginCookieName(state))
	if err != nil {
		return nil
	}
	c.deleteLogin(w, c.loginCookiePath(callback), state)

	l := new(login)
	if !c.cipher.open("login "+state, cookie.Value, l) {
		return nil
	}
	return l
}
