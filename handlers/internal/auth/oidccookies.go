package auth

import (
	"bytes"
	"compress/zlib"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/crypto/chacha20poly1305"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

const (
	// maxCookieValue is the maximum length of a cookie value. Browsers allow 4096 bytes including name and attributes.
	maxCookieValue = 3800

	// maxUncompressed is the size above which a value is compressed. Smaller ones fit into one cookie as they are.
	maxUncompressed = 2700

	// maxSessionCookies is the maximum number of cookies of a session. Caddy rejects requests with over 16 KiB of
	// headers.
	maxSessionCookies = 3
)

// cookieCipher encrypts and authenticates cookies with a key derived from [OIDC.currentCookieSecret].
type cookieCipher struct{ aead cipher.AEAD }

func newCookieCipher(secret, issuer, clientID string) (cookieCipher, error) {
	key, err := hkdf.Key(
		sha256.New, []byte(secret), nil, "dgate oidc cookies\x00"+issuer+"\x00"+clientID, chacha20poly1305.KeySize,
	)
	if err != nil {
		return cookieCipher{}, err
	}
	aead, err := chacha20poly1305.NewX(key)
	return cookieCipher{aead}, err
}

// seal encrypts the JSON of value, and returns it in base64. Only a call of open with the same purpose can decrypt it.
func (c cookieCipher) seal(purpose string, value any) string {
	plain, _ := json.Marshal(value) // strings and times cannot fail
	if len(plain) > maxUncompressed {
		plain = compress(plain)
	}

	nonce := make([]byte, c.aead.NonceSize(), c.aead.NonceSize()+len(plain)+c.aead.Overhead())
	_, _ = rand.Read(nonce) // never fails
	return base64.RawURLEncoding.EncodeToString(c.aead.Seal(nonce, nonce, plain, []byte(purpose)))
}

// open decrypts text into value, and reports whether it is authentic.
func (c cookieCipher) open(purpose, text string, value any) bool {
	data, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(data) < c.aead.NonceSize() {
		return false
	}

	plain, err := c.aead.Open(nil, data[:c.aead.NonceSize()], data[c.aead.NonceSize():], []byte(purpose))
	if err != nil {
		return false
	}

	// What does not begin like a JSON object is compressed.
	if plain[0] != '{' {
		r, err := zlib.NewReader(bytes.NewReader(plain))
		return err == nil && json.NewDecoder(r).Decode(value) == nil
	}
	return json.Unmarshal(plain, value) == nil
}

// compress returns plain in zlib format.
func compress(plain []byte) []byte {
	var compressed bytes.Buffer
	w := zlib.NewWriter(&compressed)
	_, _ = w.Write(plain) // writing to a buffer cannot fail
	_ = w.Close()
	return compressed.Bytes()
}

// defaultCookieName returns a name that differs between OIDC clients and cookie domains, so that several can share a
// host.
func defaultCookieName(issuer, clientID, domain string) string {
	text := issuer + "\x00" + clientID
	if domain != "" {
		text += "\x00" + domain
	}

	sum := sha256.Sum256([]byte(text))
	return "oidc_" + hex.EncodeToString(sum[:4])
}

// clientCookies reads and writes the cookies of one OIDC client: name, name.1 and so on for the session, the logout
// marker, and those of pending logins. policyinfo.Login.HasCookie must know all their names.
type clientCookies struct {
	name   string
	cipher cookieCipher
	secure bool

	domain        string // of the session and the logout marker; "" for only the requested host
	hasCustomName bool   // a cookie from before domain was set may have the same name
}

// partName returns the name of the i-th session cookie.
func (c clientCookies) partName(i int) string {
	if i == 0 {
		return c.name
	}
	return c.name + "." + strconv.Itoa(i)
}

// qualify appends the domain, if there is one, so that a name or a purpose differs from that for other domains.
func (c clientCookies) qualify(name string) string {
	if c.domain == "" {
		return name
	}
	return name + "." + c.domain
}

// set adds a cookie for the requested host to the response. maxAge is in seconds: 0 lasts until the browser closes, and
// -1 deletes the cookie.
func (c clientCookies) set(w http.ResponseWriter, name, path, value string, maxAge int) {
	http.SetCookie(w, c.newCookie(name, path, value, maxAge))
}

// setForDomain is like set, for all paths and hosts that share the session.
func (c clientCookies) setForDomain(w http.ResponseWriter, name, value string, maxAge int) {
	cookie := c.newCookie(name, "/", value, maxAge)
	cookie.Domain = c.domain
	http.SetCookie(w, cookie)
}

func (c clientCookies) newCookie(name, path, value string, maxAge int) *http.Cookie {
	return &http.Cookie{
		Name:     name,
		Path:     path,
		Value:    value,
		MaxAge:   maxAge,
		Secure:   c.secure,
		HttpOnly: true,
		SameSite: http.SameSiteLaxMode,
	}
}

func (c clientCookies) logoutMarkerName() string { return c.qualify(c.name) + ".out" }

// markLogout gives the browser's logout marker a new value, which ends all sessions that began under another one.
// Deleting their cookies is not enough, because a response that is still in flight may set them again. s is the current
// session, or nil.
func (c clientCookies) markLogout(w http.ResponseWriter, s *session) {
	value := rand.Text()
	if s != nil {
		value = s.ID // also identifies a session of an older release, which has no LastLogout
	}
	c.setForDomain(w, c.logoutMarkerName(), value, 0) // lasts as long as a session cookie
}

// lastLogout returns the value of the logout marker, or "".
func (c clientCookies) lastLogout(r *http.Request) string {
	marker, err := r.Cookie(c.logoutMarkerName())
	if err != nil {
		return ""
	}
	return marker.Value
}

// readSession returns the session of a request. It returns nil if there is none, or the browser has logged out since.
func (c clientCookies) readSession(r *http.Request) *session {
	s := c.openParts(r, 0, "")
	if s == nil {
		return nil
	}

	lastLogout := c.lastLogout(r)
	if s.ID == "" { // an older release has written it
		s.ID = s.deriveID()
		s.LastLogout = lastLogout
	}

	if lastLogout != "" && (lastLogout == s.ID || lastLogout != s.LastLogout) {
		return nil
	}
	return s
}

// openParts decrypts the session that begins with text, and may continue in the i-th cookie. It returns nil if there is
// none. After a change of cookie_domain, a browser can have two cookies of one name, so it tries both.
func (c clientCookies) openParts(r *http.Request, i int, text string) *session {
	if i < maxSessionCookies && len(text) == i*maxCookieValue { // only a full cookie has a successor
		parts := r.CookiesNamed(c.partName(i))
		for _, part := range parts[:min(len(parts), 2)] {
			if s := c.openParts(r, i+1, text+part.Value); s != nil {
				return s
			}
		}
	}

	s := new(session)
	if ok := c.cipher.open(c.qualify("session"), text, s); !ok {
		return nil
	}
	return s
}

// setSession stores s in the browser. It fails if s does not fit into the session cookies.
func (c clientCookies) setSession(w http.ResponseWriter, r *http.Request, s *session) error {
	text := c.cipher.seal(c.qualify("session"), s)
	if limit := maxSessionCookies * maxCookieValue; len(text) > limit {
		return fmt.Errorf(
			"the session needs %d bytes of cookies, but the limit is %d: configure the provider to omit claims, such as groups",
			len(text),
			limit,
		)
	}
	c.setParts(w, r, text)
	return nil
}

func (c clientCookies) endSession(w http.ResponseWriter, r *http.Request) { c.setParts(w, r, "") }

// setParts spreads text over the session cookies, and deletes those of the request that are no longer needed.
func (c clientCookies) setParts(w http.ResponseWriter, r *http.Request, text string) {
	for i := range maxSessionCookies {
		part := text[:min(len(text), maxCookieValue)]
		text = text[len(part):]

		name := c.partName(i)
		wasSent := len(r.CookiesNamed(name)) > 0
		if wasSent && c.domain != "" && c.hasCustomName {
			c.set(w, name, "/", "", -1) // delete the host's own cookie
		}

		if part != "" {
			c.setForDomain(w, name, part, 0) // until the browser closes
		} else if wasSent {
			c.setForDomain(w, name, "", -1) // delete it
		}
	}
}

// removeFrom removes the session and login cookies from a request, because the upstream could replay them.
func (c clientCookies) removeFrom(r *http.Request) {
	request.DropCookies(r, 0, func(name string) bool { return name == c.name || strings.HasPrefix(name, c.name+".") })
}

// renewalWriter writes a response that carries a renewed session.
type renewalWriter struct {
	httpwriter.Interceptor
	cookies []string
}

// newRenewalWriter wraps w so that the response keeps cookies, the Set-Cookie values of a renewed session.
func newRenewalWriter(w http.ResponseWriter, cookies []string) *renewalWriter {
	rw := &renewalWriter{cookies: slices.Clone(cookies)}
	rw.ResponseWriter = w
	rw.HeaderHook = rw
	rw.BeforeHeader(0) // apply it now too, because error responses do not pass this writer
	request.EditLast(w, rw.keepCookiesAndForbidCaching)
	return rw
}

// BeforeHeader is the hook of the [httpwriter.Interceptor].
func (w *renewalWriter) BeforeHeader(int) { w.keepCookiesAndForbidCaching(w.Header()) }

// keepCookiesAndForbidCaching restores the cookies if another handler has replaced them. It also forbids caching,
// because a shared cache may serve Set-Cookie to other clients (RFC 9111, 7.3).
func (w *renewalWriter) keepCookiesAndForbidCaching(header http.Header) {
	for _, cookie := range w.cookies {
		if !slices.Contains(header["Set-Cookie"], cookie) {
			header["Set-Cookie"] = append(slices.Clip(header["Set-Cookie"]), cookie)
		}
	}

	request.ForbidCaching(header)
}
