package upstream

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// pool holds the upstreams of a service at one time. It never changes: discovery replaces it.
type pool struct {
	targets     []*Target
	proxied     *Proxied        // nil: the service needs no proxy of its own, or discovery has found nothing
	lookups     []*lookup       // the DNS lookups of discovery
	results     []*lookupResult // the results of lookups that targets were made from
	instances   []string        // the addresses from the instance list that targets were made from
	hasTrackers bool            // the targets have their health trackers

	cachedDirectory atomic.Pointer[directory] // nil until a script needs it
}

// awaitPool returns the pool of the service. If it has no targets yet, awaitPool waits for the DNS lookups to find
// some, for at most the service's totalTimeout.
func (s *Service) awaitPool(ctx context.Context) *pool {
	p := s.pool.Load()
	if len(p.targets) == 0 && s.Resource.TotalTimeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(s.Resource.TotalTimeout))
		defer cancel()
	}

	for _, l := range p.lookups {
		if len(p.targets) > 0 {
			break
		}
		select {
		case <-l.ready:
		case <-ctx.Done():
		}
		p = s.pool.Load()
	}
	return p
}

// discoveryError returns the first failure of discovery, or nil.
func (s *Service) discoveryError(p *pool) error {
	if name := s.Resource.Instances; name != "" && len(p.targets) == 0 {
		return fmt.Errorf("the list of instances %s is empty; fill it with dgate-cli instance add", name)
	}
	for _, l := range p.lookups {
		if err := s.usableResult(l).err; err != nil {
			return err
		}
	}
	return nil
}

// lookupKey returns the name that discovery looks up for a configured target, if any.
func (s *Service) lookupKey(t *Target, options *Options) (lookupKey, bool) {
	if s.Resource.Discovery == "" || !t.Transport.Named || !options.AllowsDiscovery {
		return lookupKey{}, false
	}

	key := lookupKey{srv: s.Resource.Discovery == resource.DiscoverySRV, servers: strings.Join(options.Resolvers, ",")}
	key.host, key.port, _ = net.SplitHostPort(t.Dial) // Dial was built by net.JoinHostPort
	if len(s.resolvers) > 0 {
		key.servers = strings.Join(s.resolvers, ",")
	}
	return key, true
}

// newPool expands the configured targets into a pool. With discovery, results has one entry for each configured target
// that has a host name, in the same order. instances has the addresses from the service's list of instances, if it uses
// one.
func (s *Service) newPool(lookups []*lookup, results []*lookupResult, instances []string) *pool {
	p := &pool{lookups: lookups, results: results, instances: instances, hasTrackers: true}
	p.targets = s.expandTargets(results, instances)
	for i, t := range p.targets {
		t.Index = i
	}

	// Keep the service's own reverse proxy even if its list of instances is empty, because the streams of the last
	// instance may still be draining.
	if s.ownProxy != nil && (len(p.targets) > 0 || s.Resource.Instances != "") {
		p.proxied = &Proxied{Key: s.ownProxy.Key, Service: s.Resource, Targets: p.targets, Canary: s.canaryID != ""}
	}
	return p
}

// expandTargets returns new targets for the addresses of the configured ones. The arguments are those of
// [Service.newPool].
func (s *Service) expandTargets(results []*lookupResult, instances []string) []*Target {
	if s.Resource.Instances != "" && len(s.targets) > 0 {
		return s.targets[0].atInstances(instances) // the first URL is the template for all instances
	}

	var targets []*Target
	for _, configured := range s.targets {
		// Without discovery, or with an IP address instead of a name in its URL, a target is copied as it is.
		if len(results) == 0 || !configured.Transport.Named {
			targets = append(targets, new(*configured))
			continue
		}

		for _, e := range results[0].endpoints {
			target := configured.atEndpoint(e, s.Resource.Discovery == resource.DiscoverySRV)
			target.Transport.Discovered = target.Dial
			targets = append(targets, target)
		}
		results = results[1:]
	}
	return targets
}

// atEndpoint returns a copy of a configured target that dials a discovered address. The Host header and the TLS name
// stay those of the URL. For an SRV record, they lose the labels of the service and protocol, so _http._tcp.example.com
// becomes example.com.
func (t *Target) atEndpoint(e endpoint, isSRV bool) *Target {
	target := *t
	target.Dial = e.address.String()
	target.priority = e.priority
	target.Transport.Named = false // it is now dialed by its IP address

	name, _, _ := net.SplitHostPort(t.Dial) // Dial was built by net.JoinHostPort
	if isSRV {
		for strings.HasPrefix(name, "_") && strings.Contains(name, ".") {
			_, name, _ = strings.Cut(name, ".")
		}
		target.Host = name
	}
	if target.Transport.TLS {
		target.Transport.ServerName = strings.TrimSuffix(name, ".")
	}
	return &target
}
