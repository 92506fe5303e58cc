package fetch

import (
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

const (
	forwardedFor    = "X-Forwarded-For"
	forwardedProto  = "X-Forwarded-Proto"
	forwardedHost   = "X-Forwarded-Host"
	forwardedPrefix = "X-Forwarded-Prefix"
)

// Peer is the client or proxy that sent the incoming request, with the X-Forwarded-* headers that it sent. It is a
// copy, because scripts change the request, and background work outlives it.
type Peer struct {
	remoteAddr, scheme, host string
	sent                     http.Header // the X-Forwarded-* headers that a route would replace
}

// NewPeer returns the sender of r. routeReplacesPrefix says whether the route replaces X-Forwarded-Prefix.
func NewPeer(r *http.Request, routeReplacesPrefix bool) *Peer {
	p := &Peer{remoteAddr: r.RemoteAddr, scheme: "http", host: r.Host}
	if r.TLS != nil {
		p.scheme = "https"
	}

	for _, name := range [...]string{forwardedFor, forwardedProto, forwardedHost, forwardedPrefix} {
		if values := r.Header[name]; len(values) > 0 && (name != forwardedPrefix || routeReplacesPrefix) {
			if p.sent == nil {
				p.sent = http.Header{}
			}
			p.sent[name] = slices.Clone(values)
		}
	}
	return p
}

// hasSentValue reports whether h has the value that the peer sent for a header. A script that copies the header may
// have joined its lines, or taken only one of them.
func (p *Peer) hasSentValue(h http.Header, name string) bool {
	sent, value := p.sent[name], strings.Join(h[name], ", ")
	return len(sent) > 0 && len(h[name]) > 0 && (value == strings.Join(sent, ", ") || slices.Contains(sent, value))
}

// PeerScope is the scope of a script that serves a request. Package hook implements it. In other scopes, there is no
// peer to forward.
type PeerScope interface {
	Peer() *Peer
	MayHaveCopied(header string) bool // reports whether a script may have read the incoming header
}

// setForwarded prepares the X-Forwarded-* headers of a request to a service, which trusts them. A value that was copied
// from the peer is replaced by the one that a route would send. A missing value is added in the same way, if the script
// passes on the incoming headers. Any other value is the script's own and stays, even if it happens to equal an
// incoming header that no script has read.
func (c *Client) setForwarded(vm *js.VM, r *Request) {
	h := r.header
	passesOnIncoming := r.view.IsFromClient
	names := [...]string{forwardedFor, forwardedProto, forwardedHost, forwardedPrefix}
	scope, ok := vm.Scope().(PeerScope)
	hasForwarded := slices.ContainsFunc(names[:], func(name string) bool { return h[name] != nil })
	if !ok || (!passesOnIncoming && !hasForwarded) {
		return
	}

	// CallNumber is 0 in a callback of an earlier request, which may hold the headers of either request's peer.
	if passesOnIncoming && vm.CallNumber() == 0 {
		for _, name := range names {
			delete(h, name)
		}
		return
	}

	peer := scope.Peer()
	peerIsTrustedProxy := peer.sent != nil && c.TrustsProxy != nil && c.TrustsProxy(vm.Context(), peer.remoteAddr)
	address, _, _ := net.SplitHostPort(peer.remoteAddr) // a Unix socket has none
	address, _, _ = strings.Cut(address, "%")           // drop the IPv6 zone

	// For each of names, this is what the gateway itself has seen. It has no value for X-Forwarded-Prefix.
	actual := [len(names)]string{address, peer.scheme, peer.host, ""}
	for i, name := range names {
		mayBeFromPeer := passesOnIncoming || scope.MayHaveCopied(name)
		copied := mayBeFromPeer && peer.hasSentValue(h, name)
		claimed := strings.Join(h[name], ", ")
		if copied || (passesOnIncoming && claimed == "") {
			forwardLikeRoute(h, name, claimed, actual[i], peerIsTrustedProxy)
		}
	}
}

// forwardLikeRoute gives the named header the value that a route would send. claimed is its value in h, which is the
// peer's, and actual is what the gateway itself has seen. Either may be "".
func forwardLikeRoute(h http.Header, name, claimed, actual string, peerIsTrustedProxy bool) {
	claimIsTrusted := peerIsTrustedProxy && claimed != ""
	switch {
	case claimIsTrusted && name == forwardedFor && actual != "":
		h[name] = []string{claimed + ", " + actual}
	case claimIsTrusted && name != forwardedPrefix: // it stays as the proxy sent it
	case actual == "":
		delete(h, name)
	default:
		h[name] = []string{actual}
	}
}
