package request

import (
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// Normalize prepares a request for routing, policies and hooks.
func Normalize(r *http.Request) {
	NormalizeHost(r)
	RestorePathEscapes(r)
	normalizeUpgrade(r)
	DropConnectionFields(r.Header)
	httpmsg.DetectMissingBody(r)
}

// NormalizeHost gives a request the canonical form of its host, unless that is malformed, which routing rejects.
func NormalizeHost(r *http.Request) {
	host, ok := resource.NormalizeHostHeader(r.Host)
	if !ok || host == r.Host {
		return
	}
	r.Host = host

	repl, ok := r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer)
	if !ok {
		return
	}

	// An earlier handler may have copied the request, in which case the replacer still reads the original. So the
	// host's placeholders are computed for the new host, in a replacer of their own, and then set explicitly.
	newHostReplacer := caddy.NewEmptyReplacer()
	caddyhttp.PrepareRequest(&http.Request{URL: r.URL, Host: host}, newHostReplacer, nil, nil) // fills the replacer
	keys := []string{"http.request.host", "http.request.hostport"}
	// Placeholders are set for each label of the host, and for the index after the last label.
	for i := range strings.Count(host, ".") + 2 {
		keys = append(keys, "http.request.host.labels."+strconv.Itoa(i))
	}

	for _, key := range keys {
		value, _ := newHostReplacer.Get(key)
		repl.Set(key, value)
	}
}

// normalizeUpgrade adds the Upgrade header of HTTP/1.1 to a WebSocket request over HTTP/2 or HTTP/3, for conditions and
// modules that check it. It removes an offer such as h2c: if the upstream accepted it, the client's later requests
// would pass through the tunnel without routing or policies.
func normalizeUpgrade(r *http.Request) {
	if httpmsg.IsWebSocketConnect(r) {
		r.Header.Set("Upgrade", "websocket")
	} else if slices.ContainsFunc(r.Header["Upgrade"], offersHTTP.MatchString) {
		delete(r.Header, "Upgrade")
	}
}

// offersHTTP matches an Upgrade header that offers another version of HTTP, or TLS.
var offersHTTP = regexp.MustCompile(`(?i)(^|[,\s])(h2c?|http|tls)\b`)

// RestorePathEscapes restores the client's percent-encoding in a path that Caddy's rewrite directive has decoded, or
// that net/url would decode.
func RestorePathEscapes(r *http.Request) {
	if r.URL.RawPath != "" {
		if strings.Contains(r.URL.RawPath, "%") {
			r.URL.RawPath = urlpath.EscapeInvalidChars(r.URL.RawPath)
		}
		return
	}

	original, ok := r.Context().Value(caddyhttp.OriginalRequestCtxKey).(http.Request)
	if ok && original.URL.RawPath != "" {
		sent := *original.URL
		sent.RawPath = urlpath.EscapeInvalidChars(sent.RawPath)
		urlpath.SetEscaped(r.URL, urlpath.EscapeKeepingSpelling(&sent, r.URL.Path))
	}
}

// DropConnectionFields removes the headers that the client's Connection header lists. It must run before policies and
// hooks: otherwise a client could list an identity header that they add, and the proxy would remove it.
func DropConnectionFields(h http.Header) {
	if len(h["Connection"]) == 0 {
		return
	}

	// Remove the listed headers, and then their names from Connection, which keeps only options such as close.
	dropped := false
	for name := range NamesInConnectionHeader(h) {
		if !isConnectionOption(name) {
			h.Del(name)
			dropped = true
		}
	}
	if !dropped {
		return
	}

	var options []string
	for name := range NamesInConnectionHeader(h) {
		if isConnectionOption(name) {
			options = append(options, name)
		}
	}

	delete(h, "Connection")
	if len(options) > 0 {
		h.Set("Connection", strings.Join(options, ", "))
	}
}

// isConnectionOption reports whether a token in Connection is one that the server or the proxy handles itself.
func isConnectionOption(name string) bool {
	return slices.ContainsFunc(connectionOptions[:], func(o string) bool { return strings.EqualFold(o, name) })
}

var connectionOptions = [...]string{"close", "keep-alive", "upgrade", "te"}
