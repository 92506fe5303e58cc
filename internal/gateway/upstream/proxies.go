package upstream

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// PlaceholderAddress is the address of the only upstream that Caddy's reverse proxies see.
const PlaceholderAddress = "dgate:0"

// Proxies owns the reverse proxies of the services that have a `proxy` object.
type Proxies interface {
	// Try checks the `proxy` object of a service that is otherwise valid. An invalid field is a *resource.FieldError.
	Try(*Proxied) error
	// Keep creates the proxies of some services and retires all others, on which requests in flight finish. Calls do
	// not overlap.
	Keep([]*Proxied)
	// KeepDiscovered closes the connections to discovered addresses other than these. Requests in flight finish.
	KeepDiscovered(addresses map[string]bool)
}

// Proxied is a service with an object `proxy`, compiled.
type Proxied struct {
	// Key is equal for services that can share a proxy.
	Key [sha256.Size]byte
	// Service is the resource.
	Service *resource.Service
	// Targets are its upstreams, in the order of its URLs. Discovery changes them, but not Key.
	Targets []*Target
	// Canary reports that the service belongs to a candidate: a change under test in a rehearsal or canary.
	Canary bool
}

// newProxied describes the reverse proxy that a service needs, or returns nil if it has no `proxy` object.
func newProxied(s *Service) (*Proxied, error) {
	if s.Resource.Proxy == nil {
		return nil, nil
	}

	// The key leaves out the fields that the proxy does not use, so that editing them keeps the proxy and the results
	// of its health checks. But with stream_close_delay, every edit must close open streams such as WebSockets. That
	// requires a new proxy, so then those fields count too.
	keyed := *s.Resource
	keyed.Project = ""
	if !bytes.Contains(keyed.Proxy, []byte(`"stream_close_delay"`)) {
		keyed.Tags = nil
		keyed.Use = nil
		keyed.RetryOn = nil
		keyed.HideDGateHeaders = false
		keyed.DisableQueryParams = false
		keyed.LiteralPaths = false
		keyed.PreserveHost = resource.ToggleUnset
		keyed.IdentityHeaders = nil
		keyed.RetryTimeout = 0
		keyed.RequestTimeout = 0
		keyed.TotalTimeout = 0
		keyed.DiscoveryMaxAge = 0
	}

	data, err := resource.Encode(&keyed)
	if err != nil {
		return nil, fmt.Errorf("service %s: %w", s.Resource.Name, err)
	}
	return &Proxied{Key: sha256.Sum256(data), Service: s.Resource, Targets: s.targets}, nil
}

// needsMoreThanAddress returns an error that names what a target needs beyond its address, or nil.
func (s *Service) needsMoreThanAddress(t *Target) error {
	var need string
	switch {
	case t.Transport.TLS:
		need = "TLS"
	case t.Transport.HTTP2:
		need = "HTTP/2 without TLS"
	case (t.path != "" && t.path != "/") || t.query != "":
		need = "the path or query of its URL"
	case s.Resource.ConnectTimeout != 0 || s.Resource.RequestTimeout != 0 || s.Resource.TotalTimeout != 0:
		need = "its timeouts"
	case s.auth != nil:
		need = "its credentials"
	case len(s.Resource.RetryOn) > 0:
		need = "retryOn"
	case s.Resource.Proxy != nil:
		need = "its proxy settings"
	case s.Resource.Use != nil:
		need = "its policies"
	default:
		return nil
	}
	return fmt.Errorf("service %s/%s needs %s", s.Resource.Namespace, s.Resource.Name, need)
}

// ProxiedService returns the service of the request if it has a proxy of its own, or nil.
func (x *Exchange) ProxiedService() *Proxied { return x.pool.proxied }

// DialAddresses returns the host:port of each upstream, backups last. If the service needs more than its addresses,
// such as TLS, the error says what.
func (s *Service) DialAddresses(ctx context.Context) (dials []string, unsupported error) {
	seen := map[string]bool{}
	byPriority := func(a, b *Target) int { return a.priority - b.priority }
	for _, target := range slices.SortedStableFunc(slices.Values(s.awaitPool(ctx).targets), byPriority) {
		if !seen[target.Dial] {
			seen[target.Dial] = true
			dials = append(dials, target.Dial)
		}
		if unsupported == nil {
			unsupported = s.needsMoreThanAddress(target)
		}
	}
	return dials, unsupported
}

// ValidateProxy reports what is wrong with the `proxy` object of a service that is otherwise valid.
func ValidateProxy(proxies Proxies, res *resource.Service) error {
	s, err := Compile(res, nil)
	if err != nil {
		return err
	}
	return proxies.Try(s.ownProxy)
}
