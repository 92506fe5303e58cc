package hook

import (
	"net/url"

	"github.com/dgate-io/caddy-dgate/internal/js/host/headers"
)

var _ headers.HostOwner = (*requestView)(nil)

// Host returns request.host for a script to read.
func (v *requestView) Host() string {
	(*frame)(v).markHostAsRead()
	return v.scope.r.Host
}

// SetHost sets request.host, and throws if the value is invalid.
func (v *requestView) SetHost(host string) {
	(*frame)(v).checkRequestIsWritable()
	if u, err := url.Parse("http://" + host); err != nil || host == "" || u.Host != host {
		v.vm.ThrowType("request.host: %q is not a host or host:port", host)
	}
	v.scope.r.Host = host

	v.scope.hostSet = true
	v.scope.ensureExtras().hostSet = true
}

// NoteHostListed implements [headers.HostOwner]. It records that the script has seen Host in a listing of all headers.
func (v *requestView) NoteHostListed() { v.scope.listedHost.Store(new(v.scope.r.Host)) }

// ListedHost returns the Host value that the module has seen while listing all headers, or "". fetch does not send it,
// because a copy of the client's headers is meant for another host.
func (f *frame) ListedHost() string {
	if host := f.scope.listedHost.Load(); host != nil {
		return *host
	}
	return ""
}

// ListedHost delegates to the frame of the running hook.
func (s sharedScope) ListedHost() string { return s.f.ListedHost() }
