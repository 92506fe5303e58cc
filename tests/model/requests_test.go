package model

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"

	"golang.org/x/crypto/bcrypt"
	"pgregory.net/rapid"
)

// The issuers of credentials. The two that sign tokens use the same secret.
const (
	staff    = "https://staff.test/"
	partners = "https://partners.test/"
	provider = "provider"
	basic    = "basic"
)

const (
	origin   = "https://app.test"
	forged   = "forged"
	password = "a password of ada"
	// keyPrefix begins every API key.
	keyPrefix = "secret-api-key"
)

// users have claims that careless comparisons and conversions confuse.
var users = map[string]object{
	"ada": {"sub": "ada", "role": "Admin", "uid": int64(9007199254740993)},
	"bob": {"sub": "bob", "role": []string{"Editor", "Site Admin"}, "uid": int64(9007199254740992)},
	"eve": {"sub": "eve", "role": "Billing Admin", "uid": int64(1234567)},
}

// plans lists the consumers of each namespace.
var plans = map[string]string{"ada": "gold", "bob": "free"}

func keyValue(namespace, consumer string, version int) string {
	return fmt.Sprintf("%s-%s-%s-%d", keyPrefix, namespace, consumer, version)
}

var passwordHash = sync.OnceValue(func() string {
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	if err != nil {
		panic(err)
	}
	return string(hash)
})

var basicCredential = &credential{
	value: base64.StdEncoding.EncodeToString([]byte("ada:" + password)), issuer: basic, user: "ada",
}

// credential is a key, token, session or password.
type credential struct {
	value  string
	user   string
	issuer string // empty for a key, and for a token or session that is invalid
}

// identity returns the value that an identity header has for the credential.
func (c *credential) identity(header string) string {
	return fmt.Sprint(users[c.user][map[string]string{"X-User": "sub", "X-Uid": "uid"}[header]])
}

// place is where a request carries a credential.
type place int

const (
	inAuthorization place = iota
	inKeyHeader
	inQuery
	inKeyCookie
	inTokenCookie
	inSessionCookie
	placeCount
)

// client is the part of a request that says who sends it.
type client struct {
	credentials         [placeCount]*credential
	address             string
	tenant, level, pass string // the headers X-Tenant, X-Level and X-Pass
}

func (c client) bearer() *credential {
	if sent := c.credentials[inAuthorization]; sent != nil && sent.issuer != basic {
		return sent
	}
	return nil
}

// target is the part of a request that says what it asks for.
type target struct {
	host, method, path string
	spelling           spelling
	// how the upstream responds: a value of Cache-Control, "hang up", "stream", "cookie" or "cdn"
	upstream string
	extra    string // a request header as "Name: value", or ""
}

type request struct {
	client
	target
}

// spelling is a way to write a path, such that some upstreams take it for the canonical one.
type spelling struct {
	spell func(path string) string // nil for the canonical spelling
	loose bool                     // it counts as the same path only beside a step that can reject
}

func inLastSegment(replacement string) func(string) string {
	return func(path string) string {
		last := strings.LastIndexByte(path, '/')
		if last == 0 {
			return path
		}
		return path[:last] + replacement + path[last+1:]
	}
}

var spellings = []spelling{
	{spell: func(p string) string { return "/" + p }},
	{spell: inLastSegment("//")},
	{spell: inLastSegment("%2F")},
	{spell: inLastSegment("/./")},
	{spell: func(p string) string { return fmt.Sprintf("/%%%x%s", p[1], p[2:]) }},
	{spell: func(p string) string { return "/public/.." + p }},
	{spell: func(p string) string { return "/public/..%2F" + p[1:] }},
	{spell: func(p string) string { return "/public/%2e%2e%5C" + p[1:] }},
	{spell: func(p string) string { return "/public/..;" + p }},
	{spell: func(p string) string { return "/" + strings.ToUpper(p[1:2]) + p[2:] }, loose: true},
	{spell: func(p string) string { return p + "/" }, loose: true},
	{spell: inLastSegment(";v=1/"), loose: true},
}

// sent returns the path as the client writes it.
func (t target) sent() string {
	if t.spelling.spell == nil {
		return t.path
	}
	return t.spelling.spell(t.path)
}

// drawClient draws a guest, or a client with credentials of one or several kinds.
func (s *system) drawClient(t *rapid.T, c config, host string) client {
	who := client{
		address: pick(t, "address", addresses...), tenant: pick(t, "tenant", tenants...),
		level: pick(t, "level", levels...), pass: pick(t, "pass", "a", "a", "b", "", "throw"),
	}
	if rapid.Bool().Draw(t, "has key") {
		name := c.hosts[host]
		if oneIn(t, "of any namespace", 8) {
			name = pick(t, "namespace", namespaceNames...)
		}

		consumer := pick(t, "consumer", "ada", "bob")
		key := &credential{
			user:  consumer,
			value: keyValue(name, consumer, c.namespaces[name].keyVersion-pick(t, "age", 0, 0, 0, 0, 0, 1)),
		}

		for range pick(t, "places", 1, 1, 2) {
			who.credentials[pick(t, "place", inKeyHeader, inKeyHeader, inAuthorization, inQuery, inKeyCookie)] = key
		}
	}

	if rapid.Bool().Draw(t, "has token") {
		who.credentials[pick(t, "place", inAuthorization, inTokenCookie)] = pick(t, "token", s.tokens...)
	}
	if rapid.Bool().Draw(t, "has session") {
		who.credentials[inSessionCookie] = pick(t, "session", s.sessions...)
	}
	if oneIn(t, "has password", 10) {
		who.credentials[inAuthorization] = basicCredential
	}

	return who
}

var (
	addresses = []string{"10.0.0.1", "192.0.2.1"}
	tenants   = []string{"", "free", "paid"}
	levels    = []string{"", "1", "9"}
)

// encode returns the request URI and the header. Every client forges the identity headers.
func (r request) encode() (uri string, header http.Header) {
	header = http.Header{"X-User": {forged}, "X-Uid": {forged}, "Origin": {origin}, "X-Forwarded-For": {r.address}}
	for name, value := range map[string]string{"X-Tenant": r.tenant, "X-Level": r.level, "X-Pass": r.pass} {
		if value != "" {
			header.Set(name, value)
		}
	}

	if name, value, ok := strings.Cut(r.extra, ": "); ok {
		header.Set(name, value)
	}
	query := url.Values{"respond": {r.upstream}}
	var cookies []string

	for at, c := range r.credentials {
		if c == nil {
			continue
		}
		switch place(at) {
		case inAuthorization:
			header.Set("Authorization", map[bool]string{true: "Basic ", false: "Bearer "}[c.issuer == basic]+c.value)
		case inKeyHeader:
			header.Set("X-API-Key", c.value)
		case inQuery:
			query.Set("apikey", c.value)
		case inKeyCookie:
			cookies = append(cookies, "key="+c.value)
		case inTokenCookie:
			cookies = append(cookies, "token="+c.value)
		default:
			cookies = append(cookies, c.value)
		}
	}
	if cookies != nil {
		header.Set("Cookie", strings.Join(cookies, "; "))
	}

	return r.sent() + "?" + query.Encode(), header
}

func (r request) String() string {
	var held []string
	for at, c := range r.credentials {
		if c != nil {
			name := [...]string{"Authorization", "X-API-Key", "query", "key cookie", "token cookie", "session"}[at]
			held = append(held, fmt.Sprintf("%s: %s %s %.28s", name, c.issuer, c.user, c.value))
		}
	}
	return fmt.Sprintf(
		"%s %s%s %q (%s) from %s, tenant %q, level %q, pass %q, with %q", r.method, r.host, r.sent(), r.extra,
		r.upstream, r.address, r.tenant, r.level, r.pass, held,
	)
}
