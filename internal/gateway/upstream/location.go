package upstream

import (
	"cmp"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// forwardedPrefix returns the value of X-Forwarded-Prefix, or "" if nothing has been stripped.
func (r *Request) forwardedPrefix() string {
	// Two leading slashes would turn a path parameter into the host of a redirect.
	prefix := strings.Trim(r.StrippedPrefix, "/")
	if prefix == "" || r.UseRequestPath {
		return ""
	}
	return "/" + prefix
}

// rewriteLocation rewrites the Location header of a response for forwardPrefix. Without that option, it rewrites only a
// URL with the upstream's private address, which the client could not follow.
func (x *Exchange) rewriteLocation(h http.Header) {
	values := h["Location"]
	if len(values) != 1 || x.ClientHost == "" {
		return
	}

	to, err := url.Parse(values[0])
	if err != nil || (to.Scheme != "" && to.Host == "") { // malformed, or opaque like mailto:
		return
	}
	if !x.ForwardPrefix && (!x.namesPrivateOrigin(to) || x.leavesGateway(to)) {
		return
	}
	if x.makePublic(to) {
		h["Location"] = []string{to.String()}
	}
}

// leavesGateway reports whether a URL with the upstream's address cannot be reached through the gateway. A client in
// the same network can still follow it, so it must stay.
func (x *Exchange) leavesGateway(to *url.URL) bool {
	// If the upstream only asks for HTTPS, the path would lead to the same redirect forever.
	isUpgrade := to.Scheme == "https" && x.sentURL.Scheme == "http"
	if isUpgrade && x.sentGet && to.RequestURI() == x.sentURL.RequestURI() {
		return true
	}

	// Outside the service's URL is another application on the same server, which may have a route of its own.
	path := cmp.Or(to.EscapedPath(), "/")
	isOwn := isBelow(path, x.basePath()) || (x.forwardedPrefix() != "" && isBelow(path, x.forwardedPrefix()))
	return !isOwn && (x.LeadsToOtherRoute == nil || !x.LeadsToOtherRoute(x.ClientHost, path))
}

// HasBasePath reports whether one of the service's URLs has a path.
func (s *Service) HasBasePath() bool {
	return slices.ContainsFunc(s.targets, func(t *Target) bool { return len(t.path) > len("/") })
}

// basePath returns the path of the upstream's URL, without a final slash, and without the request's path if a script
// has copied that to it.
func (x *Exchange) basePath() string {
	path := x.target.path
	if x.AppendPathOnce {
		path = strings.TrimSuffix(path, x.Path)
	}
	return strings.TrimSuffix(path, "/")
}

// makePublic rewrites to, the URL that the upstream redirects to, in place, into the URL under which the client reaches
// that location. It returns false if the original Location should stay.
func (x *Exchange) makePublic(to *url.URL) bool {
	basePath := x.basePath()
	prefix := x.forwardedPrefix() // what the route has stripped from the client's path

	switch {
	case to.Host == "" && !strings.HasPrefix(to.Path, "/"):
		// A relative path needs no change, unless the client has requested just the prefix: it would then resolve the
		// path against /app instead of /app/.
		atBarePrefix := x.StrippedPrefix == prefix && len(x.Path) <= len("/") && !x.ForceTrailingSlash
		if to.Path == "" || !atBarePrefix {
			return false
		}
		root := new(url.URL)
		urlpath.SetEscaped(root, cmp.Or(x.target.path, "/"))
		*to = *root.ResolveReference(to)
	case to.Host == "": // an absolute path
	case hasHost(to, x.ClientHost):
		if x.leadsToOtherApp(to, basePath) {
			return false
		}
	case x.namesUpstream(to), x.namesPrivateOrigin(to):
		// Drop the origin: only the client knows its own scheme and port, since other proxies may be on the way.
		to.Scheme = ""
		to.User = nil
		to.Host = ""
	default: // another site
		return false
	}

	path := replaceBasePath(cmp.Or(to.EscapedPath(), "/"), basePath, prefix)
	if to.Host == "" && strings.HasPrefix(path, "//") {
		path = "/." + path // a path that begins with two slashes would name a host
	}
	urlpath.SetEscaped(to, path)
	return true
}

// replaceBasePath replaces basePath at the start of path with prefix. It leaves a path that has the prefix already, and
// one outside basePath, which another route may serve. If path begins with both, the longer one counts.
func replaceBasePath(path, basePath, prefix string) string {
	hasPrefix := isBelow(path, prefix) && len(prefix) >= len(basePath)
	if hasPrefix || !isBelow(path, basePath) {
		return path
	}
	return cmp.Or(prefix+path[len(basePath):], "/")
}

// leadsToOtherApp reports whether a URL with the client's host belongs to another application. basePath is the path of
// the service's URL.
func (x *Exchange) leadsToOtherApp(to *url.URL, basePath string) bool {
	if x.LeadsToOtherRoute == nil {
		return false
	}

	// A redirect that extends the path is the application's own. That test is useless at the application's root, which
	// every path extends.
	atRoot := strings.TrimSuffix(x.sentURL.EscapedPath(), "/") == basePath
	if !atRoot && x.extendsSentPath(to) {
		return false
	}
	return x.LeadsToOtherRoute(to.Host, cmp.Or(to.EscapedPath(), "/"))
}

// extendsSentPath reports whether a redirect only extends the path that the upstream got, as from /docs to /docs/.
// Such a redirect is the application's own, even if another route has that path.
func (x *Exchange) extendsSentPath(to *url.URL) bool {
	sent := x.sentURL.Path
	if x.ForeignRedirects { // the page /auth may lead to a login server at /auth/login
		addsQuery := to.RawQuery != "" && to.RawQuery != x.sentURL.RawQuery
		return to.Path == sent+"/" && !addsQuery
	}

	// An equal path does not count, because the client would come back to the same URL.
	return len(to.Path) > len(sent) && isBelow(to.Path, strings.TrimSuffix(sent, "/"))
}

func isBelow(path, dir string) bool { return path == dir || strings.HasPrefix(path, dir+"/") }

// namesUpstream reports whether an absolute URL has the address of one of the upstreams.
func (x *Exchange) namesUpstream(to *url.URL) bool {
	targets := x.targets
	if x.PreferredAddresses != nil { // an upstream may redirect to one that the script has left out
		targets = x.pool.targets
	}

	return slices.ContainsFunc(targets, func(t *Target) bool { return x.namesTarget(to, t) })
}

// namesTarget reports whether an absolute URL has the address of t.
func (x *Exchange) namesTarget(to *url.URL, t *Target) bool {
	// Some servers, such as nginx, combine the name in the Host header with their own port.
	client := url.URL{Host: x.ClientHost}
	ownPort := strings.EqualFold(to.Hostname(), client.Hostname()) && strings.HasSuffix(t.Dial, ":"+to.Port())
	return ownPort || hasHost(to, t.Host) || hasHost(to, t.Dial)
}

// namesPrivateOrigin reports whether a URL has the address of the upstream that has sent it, and that upstream is in a
// private network. Other replicas do not count: a standby that redirects to its leader would get the request again.
func (x *Exchange) namesPrivateOrigin(to *url.URL) bool {
	isHTTP := to.Scheme == "" || to.Scheme == "http" || to.Scheme == "https"
	namesOtherHost := to.Host != "" && !hasHost(to, x.ClientHost)
	return isHTTP && namesOtherHost && x.namesTarget(to, x.target) && isPrivate(x.Conn)
}

// hasHost reports whether a URL has the given host and port. Either side may omit the default port.
func hasHost(u *url.URL, host string) bool {
	port := ":80"
	if u.Scheme == "https" {
		port = ":443"
	}
	return strings.EqualFold(strings.TrimSuffix(u.Host, port), strings.TrimSuffix(host, port))
}

// sharedAddresses are private too (RFC 6598). Tailscale and some Kubernetes clusters use them.
//
//nolint:gochecknoglobals // it never changes
var sharedAddresses = netip.MustParsePrefix("100.64.0.0/10")

// isPrivate reports whether a connection, which may be nil, leads to this machine or a private network.
func isPrivate(conn net.Conn) bool {
	if conn == nil {
		return false
	}

	addr, isTCP := conn.RemoteAddr().(*net.TCPAddr)
	if !isTCP { // a Unix socket
		return true
	}
	ip := addr.AddrPort().Addr().Unmap()
	return ip.IsPrivate() || !ip.IsGlobalUnicast() || sharedAddresses.Contains(ip)
}
