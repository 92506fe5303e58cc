package policyinfo

import (
	"net/http"
	"regexp"
	"strings"
)

// Placeholder matches a placeholder as Caddy finds it in an expression, or one for a claim such as cognito:groups.
var Placeholder = regexp.MustCompile(`\{(?:http\.auth\.user\.[\w.:/-]+|[a-zA-Z][\w.-]+)\}`)

// The prefixes of the placeholders that end in a name.
const (
	PathPrefix   = "http.request.uri.path."
	QueryPrefix  = "http.request.uri.query."
	HeaderPrefix = "http.request.header."
	CookiePrefix = "http.request.cookie."
	UserPrefix   = "http.auth.user."
)

// shorthands has the Caddyfile's short placeholders. A name that ends in a dot is followed by the name of a header, a
// cookie and so on. The list is a copy of Caddy's, because the router does not link Caddy. A test compares the two.
var shorthands = []struct{ short, full string }{
	{"method", "http.request.method"},
	{"scheme", "http.request.scheme"},
	{"host", "http.request.host"},
	{"hostport", "http.request.hostport"},
	{"port", "http.request.port"},
	{"uri", "http.request.uri"},
	{"path", "http.request.uri.path"},
	{"dir", "http.request.uri.path.dir"},
	{"file", "http.request.uri.path.file"},
	{"query", "http.request.uri.query"},
	{"orig_method", "http.request.orig_method"},
	{"orig_uri", "http.request.orig_uri"},
	{"orig_path", "http.request.orig_uri.path"},
	{"orig_dir", "http.request.orig_uri.path.dir"},
	{"orig_file", "http.request.orig_uri.path.file"},
	{"orig_query", "http.request.orig_uri.query"},
	{"client_ip", "http.vars.client_ip"},
	{"remote", "http.request.remote"},
	{"remote_host", "http.request.remote.host"},
	{"remote_port", "http.request.remote.port"},
	{"uuid", "http.request.uuid"},
	{"tls_cipher", "http.request.tls.cipher_suite"},
	{"tls_version", "http.request.tls.version"},
	{"tls_client_fingerprint", "http.request.tls.client.fingerprint"},
	{"tls_client_issuer", "http.request.tls.client.issuer"},
	{"tls_client_serial", "http.request.tls.client.serial"},
	{"tls_client_subject", "http.request.tls.client.subject"},
	{"tls_client_certificate_pem", "http.request.tls.client.certificate_pem"},
	{"tls_client_certificate_der_base64", "http.request.tls.client.certificate_der_base64"},
	{"upstream_hostport", "http.reverse_proxy.upstream.hostport"},
	{"header.", HeaderPrefix},
	{"cookie.", CookiePrefix},
	{"query.", QueryPrefix},
	{"file.", PathPrefix + "file."},
	{"path.", PathPrefix},
	{"labels.", "http.request.host.labels."},
	{"vars.", "http.vars."},
	{"file_match.", "http.matchers.file."},
	{"re.", "http.regexp."},
	{"rp.", "http.reverse_proxy."},
	{"resp.", "http.intercept."},
	{"err.", "http.error."},
}

// mayFollowShorthand reports whether Caddy accepts rest after a shorthand. Only a few take a name that has dots.
func mayFollowShorthand(short, rest string) bool {
	switch short {
	case "re.", "rp.", "resp.", "err.":
		return true
	}
	return rest == "" || (strings.HasSuffix(short, ".") && !strings.Contains(rest, "."))
}

// FullName returns the canonical name of a placeholder that is written with its braces, such as
// http.request.header.X-Id for {header.x-id}.
func FullName(written string) string {
	name := strings.Trim(written, "{}")
	for _, s := range shorthands {
		if rest, ok := strings.CutPrefix(name, s.short); ok && mayFollowShorthand(s.short, rest) {
			name = s.full + rest
			break
		}
	}

	if header, ok := strings.CutPrefix(name, HeaderPrefix); ok {
		return HeaderPrefix + http.CanonicalHeaderKey(header)
	}
	return name
}

// FormatPlaceholder returns a placeholder as messages show it: in braces, and as a shorthand if it has one.
func FormatPlaceholder(fullName string) string {
	for _, s := range shorthands {
		if rest, ok := strings.CutPrefix(fullName, s.full); ok && mayFollowShorthand(s.short, rest) {
			return "{" + s.short + rest + "}"
		}
	}
	return "{" + fullName + "}"
}

// ParamName returns the route parameter that a placeholder names: id for the full name of {path.id}. Caddy's own
// placeholders with that prefix are dir, file and numbers.
func ParamName(fullName string) (name string, ok bool) {
	name, ok = strings.CutPrefix(fullName, PathPrefix)
	if !ok || name == "" || name == "dir" || name == "file" {
		return "", false
	}
	// A name that starts with a digit selects a segment of the path.
	return name, name[0] > '9' && !strings.Contains(name, ".")
}

// placeholderParts classifies placeholders. An entry also stands for the names below it, unless they have their own.
var placeholderParts = map[string]Parts{
	"http.request.method":                  Method,
	"http.request.orig_method":             Method,
	"http.request.scheme":                  Host,
	"http.request.host":                    Host,
	"http.request.hostport":                Host,
	"http.request.port":                    Host,
	"http.request.uri":                     Path | Query,
	"http.request.uri_escaped":             Path | Query,
	"http.request.uri.path":                Path,
	"http.request.uri.query":               Query,
	"http.request.uri.prefixed_query":      Query,
	"http.request.orig_uri":                Path | Query,
	"http.request.orig_uri.path":           Path,
	"http.request.orig_uri.query":          Query,
	"http.request.orig_uri.prefixed_query": Query,
	"http.request.header":                  Headers,
	"http.request.cookie":                  Headers,
	"http.vars.client_ip":                  Client,
	"http.request.remote":                  Client,
	"http.request.tls.client":              Client,
	"http.request.tls":                     Connection,
	"http.request.proto":                   Connection,
	"http.request.proto_name":              Connection,
	"http.request.local":                   Connection,
	"http.request.uuid":                    Connection,
	"http.request.duration":                Connection,
	"http.request.duration_ms":             Connection,
	"http.auth":                            User,
	"http.dgate.namespace":                 Route,
	"http.dgate.route":                     Route,
	"http.dgate.service":                   Route,
	"http.regexp":                          Captures,
}

// PartsOf returns what a placeholder reads, or [Unknown].
func PartsOf(fullName string) Parts {
	// Drop the last segment of the name until it has an entry.
	for name := fullName; name != ""; name = name[:max(strings.LastIndexByte(name, '.'), 0)] {
		if parts, ok := placeholderParts[name]; ok {
			return parts
		}
	}
	return Unknown
}
