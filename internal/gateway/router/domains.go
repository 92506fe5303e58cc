package router

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"net"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/auth/clientcert"
	"github.com/dgate-io/caddy-dgate/internal/gateway/hosts"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Domain is a stored domain with its patterns parsed.
type Domain struct {
	Resource *resource.Domain
	Patterns []resource.HostPattern
	verifier *clientcert.Verifier // nil without clientCA
	// err says why Patterns is empty. Only another release can have stored such a domain.
	err error
}

// ParseDomain prepares a domain for matching.
func ParseDomain(res *resource.Domain) *Domain {
	d := &Domain{Resource: res, Patterns: make([]resource.HostPattern, len(res.Patterns))}
	for i, text := range res.Patterns {
		var err error
		if d.Patterns[i], err = resource.ParseHostPattern(text); err != nil {
			return &Domain{Resource: res, err: fmt.Errorf("%s: patterns[%d] %w", res.Key(), i, err)}
		}
	}

	d.verifier = clientcert.NewVerifier(res)
	return d
}

// Verifier returns the verifier for client certificates, or nil if d is nil or has no clientCA.
func (d *Domain) Verifier() *clientcert.Verifier {
	if d == nil {
		return nil
	}
	return d.verifier
}

// Domains finds the domain that matches a host, among either the domains without ports or those of one port. It is
// immutable.
type Domains struct {
	Ranked                []*Domain // the best first
	index                 *hosts.Index
	NamespacesWithDomains map[string]bool // those that have a domain in Ranked

	// Only the result of [NewDomains] has these.
	WithPorts              []*Domain        // the domains with ports
	NamespacesWithPorts    map[string]bool  // those that have a domain with ports
	Ports                  map[int]*Domains // the same domains, by port
	NamespacesWithClientCA map[string]bool  // those that have a domain with clientCA, with or without ports

	revocations map[string]*clientcert.Revocations // by namespace
}

// NewDomains ranks the domains without ports, and those of each port. The error lists the domains whose patterns cannot
// be parsed. They match no host, and the result is usable nevertheless.
func NewDomains(all map[resource.Key]*Domain) (*Domains, error) {
	byPort := map[int][]*Domain{}
	namespacesWithPorts := map[string]bool{}
	namespacesWithClientCA := map[string]bool{}
	var withPorts []*Domain
	var errs []error

	for _, domain := range all {
		for _, port := range domain.Resource.PortsOrZero() { // its ports, or 0 if it lists none
			byPort[port] = append(byPort[port], domain)
		}
		if len(domain.Resource.Ports) > 0 {
			withPorts = append(withPorts, domain)
			namespacesWithPorts[domain.Resource.Namespace] = true
		}
		if domain.Resource.ClientCA != "" {
			namespacesWithClientCA[domain.Resource.Namespace] = true
		}
		errs = append(errs, domain.err)
	}

	slices.SortFunc(withPorts, func(a, b *Domain) int { return CompareDomains(a.Resource, b.Resource) })
	d := RankDomains(byPort[0])
	delete(byPort, 0)
	d.WithPorts = withPorts
	d.NamespacesWithPorts = namespacesWithPorts
	d.NamespacesWithClientCA = namespacesWithClientCA
	d.revocations = revocationsByNamespace(all)
	d.Ports = map[int]*Domains{}
	for port, listed := range byPort {
		d.Ports[port] = RankDomains(listed)
	}
	return d, errors.Join(errs...)
}

func revocationsByNamespace(all map[resource.Key]*Domain) map[string]*clientcert.Revocations {
	verifiers := map[string][]*clientcert.Verifier{}
	for _, domain := range all {
		if namespace := domain.Resource.Namespace; domain.verifier != nil {
			verifiers[namespace] = append(verifiers[namespace], domain.verifier)
		}
	}

	revocations := map[string]*clientcert.Revocations{}
	for namespace, ofNamespace := range verifiers {
		revocations[namespace] = clientcert.NewRevocations(ofNamespace...)
	}
	return revocations
}

// RevocationsFor returns the lists that apply to a domain, which may be nil. d must be a result of [NewDomains].
func (d *Domains) RevocationsFor(domain *Domain) *clientcert.Revocations {
	if domain == nil {
		return nil
	}
	return d.revocations[domain.Resource.Namespace]
}

// OnPort returns the domains that list a port, or for 0 those without ports.
func (d *Domains) OnPort(port int) *Domains {
	if port == 0 {
		return d
	}
	if listed := d.Ports[port]; listed != nil {
		return listed
	}
	return NoDomains()
}

// LocalPort returns the port of a connection's local address. Without one it returns -1, which no domain lists.
func LocalPort(addr net.Addr) int {
	port := 0
	switch addr := addr.(type) {
	case *net.TCPAddr:
		port = addr.Port
	case *net.UDPAddr:
		port = addr.Port
	}
	return cmp.Or(port, -1)
}

// RankDomains indexes the domains of one port, or those without ports, in their order of precedence. It sorts the
// slice, and keeps it.
func RankDomains(all []*Domain) *Domains {
	d := &Domains{Ranked: all, NamespacesWithDomains: map[string]bool{}}
	slices.SortFunc(d.Ranked, func(a, b *Domain) int { return CompareDomains(a.Resource, b.Resource) })

	var patterns []hosts.Ranked
	for rank, domain := range d.Ranked {
		d.NamespacesWithDomains[domain.Resource.Namespace] = true
		for _, p := range domain.Patterns {
			patterns = append(patterns, hosts.Ranked{HostPattern: p, Rank: rank})
		}
	}
	d.index = hosts.NewIndex(patterns)
	return d
}

// Find returns the domain of a canonical host, or nil.
func (d *Domains) Find(host string) *Domain {
	if rank, ok := d.index.Find(host); ok {
		return d.Ranked[rank]
	}
	return nil
}

// All yields the resources, with or without ports.
func (d *Domains) All() iter.Seq[*resource.Domain] {
	return func(yield func(*resource.Domain) bool) {
		for _, domain := range slices.Concat(d.Ranked, d.WithPorts) {
			if !yield(domain.Resource) {
				return
			}
		}
	}
}

// CompareDomains orders domains by their precedence for a host, the highest first.
func CompareDomains(a, b *resource.Domain) int {
	return cmp.Or(
		cmp.Compare(b.Priority, a.Priority),
		cmp.Compare(b.Name, a.Name),
		cmp.Compare(b.Namespace, a.Namespace),
	)
}

// FallbackNamespace returns the namespace for hosts that no domain matches, or "". That is the default namespace, if
// allowDefault is set and that namespace has no domain without ports. Otherwise it is the only namespace, as long as
// there are no domains without ports. withDomains is [Domains.NamespacesWithDomains]. withPorts is
// [Domains.NamespacesWithPorts]; those namespaces are ignored in finding the only one.
func FallbackNamespace[N any](
	namespaces map[string]N, withDomains, withPorts map[string]bool, allowDefault bool,
) string {
	if _, ok := namespaces[resource.DefaultNamespace]; ok && allowDefault && !withDomains[resource.DefaultNamespace] {
		return resource.DefaultNamespace
	}

	if len(withDomains) > 0 {
		return ""
	}

	only := ""
	for name := range namespaces {
		if withPorts[name] {
			continue
		}
		if only != "" {
			return ""
		}
		only = name
	}
	return only
}

// NoDomains returns an empty set.
func NoDomains() *Domains { return &Domains{index: hosts.NewIndex(nil)} }
