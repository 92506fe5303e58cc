package adminext

import (
	"net"
	"net/http"
	"net/netip"
	"slices"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// requireTrusted returns an error unless the request may use an endpoint that exposes or replaces all stored data. The
// request must have a stored token, be authenticated in another way, or come from this machine. A request through a
// [Site] or over TLS must also be a POST, because a client that is limited to GET is not meant to read secrets.
func (c *call) requireTrusted(action string) error {
	switch {
	case c.rights.token == nil && !isAuthenticatedOrLocal(c.r):
		c.logOperation("refusing " + action + ": the request is neither authenticated nor from this machine")
		return errorWithStatus(
			http.StatusForbidden, resource.Unauthorized,
			"%s requires a local request to Caddy's admin endpoint (by localhost or an IP address) or an "+
				"authenticated one: dgate_admin { token … }, basic_auth or client certificates", action,
		)
	case c.r.Method != http.MethodPost && isRemote(c.r):
		c.logOperation("refusing " + action + ": the request is not a POST")
		return errorWithStatus(
			http.StatusForbidden, resource.Unauthorized,
			"%s exposes all secrets: send POST instead of %s, as the current dgate-cli does", action, c.r.Method,
		)
	}
	return nil
}

// isRemote reports whether a request arrived through a [Site] or over TLS, rather than on Caddy's local admin endpoint.
// An operator may have restricted such a client to GET requests in order to make it read-only.
func isRemote(r *http.Request) bool {
	_, viaSite := siteCredentialsOf(r)
	return viaSite || r.TLS != nil
}

type joinToken struct {
	Token string `json:"token"`
}

// clusterToken responds with the join token, which is a secret.
func clusterToken(c *call) (*reply, error) {
	token, err := c.app.Operations().Token(c.r.Context())
	if err != nil {
		return nil, withConflictStatus(err)
	}
	c.logOperation("showing the join token")

	rep := dataReply(http.StatusOK, joinToken{token})
	rep.header.Set("Cache-Control", "no-store")
	return rep, nil
}

// isAuthenticatedOrLocal reports whether a request was authenticated, or reached Caddy's admin endpoint from this
// machine.
func isAuthenticatedOrLocal(r *http.Request) bool {
	if hasClientCertificate(r) {
		return true
	}
	if creds, viaSite := siteCredentialsOf(r); viaSite {
		return creds.hasStaticToken || authenticatedUser(r) != ""
	}
	return isLocal(r)
}

// isLocal reports whether a request comes from this machine: over loopback or a Unix socket, and not through a proxy.
func isLocal(r *http.Request) bool {
	if isProxied(r) {
		return false
	}

	local, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	if local != nil && local.Network() == "unix" {
		return true
	}

	if !isRebindingSafe(r.Host) {
		return false // possible DNS rebinding
	}
	remote, err := netip.ParseAddrPort(r.RemoteAddr)
	return err == nil && remote.Addr().Unmap().IsLoopback()
}

// isProxied reports whether a request shows signs of a proxy. One on this machine makes a remote client look local.
func isProxied(r *http.Request) bool {
	if !r.ProtoAtLeast(1, 1) { // a bare proxy_pass of nginx adds no header, but uses HTTP/1.0
		return true
	}

	names := []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "Via", "X-Real-Ip"}
	if server, ok := r.Context().Value(caddyhttp.ServerCtxKey).(*caddyhttp.Server); ok {
		names = append(names, server.ClientIPHeaders...)
	}
	return slices.ContainsFunc(names, func(name string) bool { return r.Header.Get(name) != "" })
}
