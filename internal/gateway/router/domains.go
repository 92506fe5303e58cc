package router

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway/hosts"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Domain is a stored domain with its patterns parsed.
type Domain struct {
	Resource *resource.Domain
	Patterns []resource.HostPattern
	err      error // why there are none; only another release can have stored such a domain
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
	return d
}

// Domains finds the domain that has a host. It never changes.
type Domains struct {
	Ranked []*Domain // the best first
	index  *hosts.Index
	Owners map[string]bool // the namespaces that have a domain
}

// NewDomains ranks domains. The error is about those that have no host because of it.
func NewDomains(all map[resource.Key]*Domain) (*Domains, error) {
	d := &Domains{Ranked: make([]*Domain, 0, len(all)), Owners: map[string]bool{}}
	var errs []error
	for _, each := range all {
		d.Ranked = append(d.Ranked, each)
		d.Owners[each.Resource.Namespace] = true
		errs = append(errs, each.err)
	}
	slices.SortFunc(d.Ranked, func(a, b *Domain) int { return CompareDomains(a.Resource, b.Resource) })
	var patterns []hosts.Ranked
	for rank, each := range d.Ranked {
		for _, p := range each.Patterns {
			patterns = append(patterns, hosts.Ranked{HostPattern: p, Rank: rank})
		}
	}
	d.index = hosts.NewIndex(patterns)
	return d, errors.Join(errs...)
}

// Find returns the domain of a canonical host, or nil.
func (d *Domains) Find(host string) *Domain {
	if rank, ok := d.index.Find(host); ok {
		return d.Ranked[rank]
	}
	return nil
}

// All yields the resources.
func (d *Domains) All() iter.Seq[*resource.Domain] {
	return func(yield func(*resource.Domain) bool) {
		for _, each := range d.Ranked {
			if !yield(each.Resource) {
				return
			}
		}
	}
}

// CompareDomains orders domains as hosts are given to them: the best first.
func CompareDomains(a, b *resource.Domain) int {
	return cmp.Or(
		cmp.Compare(b.Priority, a.Priority),
		cmp.Compare(b.Name, a.Name),
		cmp.Compare(b.Namespace, a.Namespace),
	)
}

// Fallback names the namespace of the hosts that no domain matches, or returns "". That is the default namespace unless
// it has a domain, or else the only namespace as long as there are no domains. owners is [Domains.Owners].
func Fallback[N any](namespaces map[string]N, owners map[string]bool, withDefault bool) string {
	if _, ok := namespaces[resource.DefaultNamespace]; ok && withDefault && !owners[resource.DefaultNamespace] {
		return resource.DefaultNamespace
	}
	if len(namespaces) == 1 && len(owners) == 0 {
		for name := range namespaces {
			return name
		}
	}
	return ""
}

// NoDomains returns an empty set.
func NoDomains() *Domains { return &Domains{index: hosts.NewIndex(nil)} }
