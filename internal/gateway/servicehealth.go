package gateway

import (
	"context"
	"crypto/x509"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
)

// Health returns the state of a service's upstreams on this node.
func (g *Gateway) Health(ctx context.Context, namespace, name string) (upstream.Health, error) {
	s, err := g.table.Load().Service(namespace, name)
	if err != nil {
		return upstream.Health{}, err
	}
	h := s.Health()
	h.Secrets = s.SecretsProblem(ctx)
	h.Draining = g.pools.Draining(s)
	return h, nil
}

// Upstreams yields the upstreams of the services that have been used, or that are watched without requests.
// A URL whose addresses have all expired is yielded as one unhealthy upstream without an address.
func (g *Gateway) Upstreams() iter.Seq2[telemetry.Names, upstream.TargetHealth] {
	return func(yield func(telemetry.Names, upstream.TargetHealth) bool) {
		for _, n := range g.namespaces() {
			for name, s := range n.Services {
				if !s.HasKnownHealth() {
					continue
				}

				h := s.Health()
				for _, label := range h.Expired {
					h.Upstreams = append(h.Upstreams, upstream.TargetHealth{Label: label, Healthy: false})
				}

				for up := range distinctUpstreams(h) {
					if !yield(telemetry.Names{Namespace: n.Resource.Name, Service: name}, up) {
						return
					}
				}
			}
		}
	}
}

// servingServices yields the services of the selected namespaces, each with the name of its namespace. They include
// the services of a canary: a change that is served to a share of the requests.
func (g *Gateway) servingServices(selected func(namespace string) bool) iter.Seq2[string, *upstream.Service] {
	return func(yield func(string, *upstream.Service) bool) {
		// A canary's namespace can share its unchanged services with the live one, so each is yielded only once.
		seen := map[*upstream.Service]bool{}
		for n := range g.table.Load().servingNamespaces() {
			if !selected(n.Resource.Name) {
				continue
			}
			for _, s := range n.Services {
				if !seen[s] && !yield(n.Resource.Name, s) {
					return
				}
				seen[s] = true
			}
		}
	}
}

// Addresses yields the upstreams of the services that have been used or have a `proxy` object, also those of a canary.
func (g *Gateway) Addresses() iter.Seq[upstream.TargetHealth] {
	anyNamespace := func(string) bool { return true }
	return func(yield func(upstream.TargetHealth) bool) {
		for _, s := range g.servingServices(anyNamespace) {
			if !s.HasKnownHealth() && s.Resource.Proxy == nil {
				continue
			}
			for up := range distinctUpstreams(s.Health()) {
				if !yield(up) {
					return
				}
			}
		}
	}
}

// distinctUpstreams yields the upstreams of a service once each. URLs that differ only in their queries share their
// state.
func distinctUpstreams(h upstream.Health) iter.Seq[upstream.TargetHealth] {
	return func(yield func(upstream.TargetHealth) bool) {
		type upstreamID struct{ urlWithoutQuery, address string }
		seen := map[upstreamID]bool{}
		for _, up := range h.Upstreams {
			key := upstreamID{urlWithoutQuery: up.Label, address: up.Address}
			if !seen[key] && !yield(up) {
				return
			}
			seen[key] = true
		}
	}
}

// ServiceProblems lists what is wrong with the secrets, the discovery and the upstreams of all services, in that order.
func (g *Gateway) ServiceProblems(ctx context.Context) []string {
	var secrets, lookups, upstreams []string
	for _, n := range g.namespaces() {
		for name, s := range n.Services {
			prefix := fmt.Sprintf("service %s/%s: ", n.Resource.Name, name)
			if problem := s.SecretsProblem(ctx); problem != "" {
				secrets = append(secrets, prefix+problem)
			}

			h := s.Health()
			if h.Discovery != "" { // the error of the last lookup
				problem := fmt.Sprintf(
					"%sdiscovery: %s; %d addresses are in use",
					prefix,
					h.Discovery,
					len(h.Upstreams),
				)
				lookups = append(lookups, problem)
			}
			for _, up := range h.Upstreams {
				if !up.Healthy {
					problem := fmt.Sprintf("%supstream %s is unhealthy: %s", prefix, up.Address, up.Error)
					upstreams = append(upstreams, problem)
				}
			}
		}
	}

	slices.Sort(secrets)
	slices.Sort(lookups)
	slices.Sort(upstreams)
	return slices.Concat(secrets, lookups, upstreams)
}

// ClientCertificates yields the certificate chain of each service that has a usable clientCertificate.
func (g *Gateway) ClientCertificates(ctx context.Context) iter.Seq2[telemetry.Names, []*x509.Certificate] {
	return func(yield func(telemetry.Names, []*x509.Certificate) bool) {
		for _, n := range g.namespaces() {
			for name, s := range n.Services {
				chain := s.ClientCertificateChain(ctx)
				if chain == nil {
					continue
				}
				if !yield(telemetry.Names{Namespace: n.Resource.Name, Service: name}, chain) {
					return
				}
			}
		}
	}
}

// UnhealthyUpstreams yields the unhealthy upstreams and the failures of discovery in the selected namespaces, also
// those of a canary.
func (g *Gateway) UnhealthyUpstreams(selected func(namespace string) bool) iter.Seq[traffic.Upstream] {
	return func(yield func(traffic.Upstream) bool) {
		for namespace, s := range g.servingServices(selected) {
			for _, problem := range problemsOf(s.Health()) {
				problem.Namespace = namespace
				problem.Service = s.Resource.Name
				if !yield(problem) {
					return
				}
			}
		}
	}
}

// problemsOf returns an entry for each unhealthy upstream of a service, and one for a failure of its discovery.
func problemsOf(h upstream.Health) (all []traffic.Upstream) {
	for _, up := range h.Upstreams {
		if !up.Healthy {
			all = append(all, traffic.Upstream{
				URL: up.Label, Address: up.Address, Since: up.Since.UTC().Truncate(time.Second), Error: up.Error,
			})
		}
	}

	healthyCount := len(h.Upstreams) - len(all)
	if lookupErr := h.Discovery; lookupErr != "" {
		all = append(all, traffic.Upstream{Error: "discovery: " + lookupErr})
	}

	for i := range all {
		all[i].Healthy = healthyCount
		all[i].Total = len(h.Upstreams)
		all[i].Error = traffic.Redact(all[i].Error, "", nil) // there is no query or header whose values to hide
	}
	return all
}
