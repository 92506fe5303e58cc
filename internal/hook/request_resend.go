package hook

import "net/http"

// Resend describes the request of a route that a hook sends with service(name).fetch(ctx.request()).
type Resend struct {
	// Host is the request's host. HostSetByHook is true if a hook has set it.
	Host          string
	HostSetByHook bool
	// StrippedPrefix is as in [Info], or "" if the path is sent as it is.
	StrippedPrefix string
	// PreferredAddresses is the list that fetchUpstream has returned, or nil. Service names the service with those
	// addresses.
	PreferredAddresses []string
	Service            string
}

// AsRouted prepares a fetch that sends the request to a service as its route would. It takes the request's escaped path
// and the service's transport. It returns the path under which the service gets the request, and a transport that adds
// the route's host and prefix.
func (f *frame) AsRouted(path string, transport http.RoundTripper) (string, http.RoundTripper, error) {
	info := &f.scope.info
	path, asIs, err := info.servicePathOf(path)
	if err != nil {
		return "", nil, err
	}

	resend := Resend{Host: f.scope.r.Host, HostSetByHook: info.State.hostSet()}
	if !asIs {
		resend.StrippedPrefix = info.StrippedPrefix
	}

	if service := info.service(); service != nil {
		resend.Service = service.Name
		resend.PreferredAddresses = info.State.Decisions().PreferredAddresses
	}

	if info.Services != nil {
		transport = info.Services.AsRoute(transport, info.Route, resend)
	}
	return path, transport, nil
}
