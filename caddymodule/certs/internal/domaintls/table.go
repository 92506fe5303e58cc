package domaintls

import (
	"cmp"
	"crypto/tls"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/gateway/hosts"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// entry is a parsed domain.
type entry struct {
	res      *resource.Domain
	patterns []resource.HostPattern
	own      *tls.Certificate // the custom certificate, with Leaf set; nil if absent or unreadable
	err      error            // why the custom certificate is unusable, or nil
}

// matches reports whether one of the patterns matches name.
func (e *entry) matches(name string) bool {
	return slices.ContainsFunc(e.patterns, func(p resource.HostPattern) bool { return p.Match(name) })
}

// names reports whether the domain lists name as an exact pattern.
func (e *entry) names(name string) bool {
	return slices.ContainsFunc(e.patterns, func(p resource.HostPattern) bool {
		return p.Form == resource.HostExact && p.Text == name
	})
}

// table is the immutable index that handshakes look names up in.
type table struct {
	ranked []*entry            // all domains in routing order, highest rank first
	hosts  func() *hosts.Index // indexes all patterns; built on first use

	exact    map[string]ruling // issuance decisions, by exact name
	suffixes map[string]ruling // issuance decisions, by the suffix after the *
	lengths  []int             // distinct key lengths in suffixes, longest first

	named map[string][]*entry // domains by the exact names in their certificates, in rank order
	wild  map[string][]*entry // domains by the wildcard suffixes in their certificates, in rank order

	fallback *tls.Certificate // that of the first usable domain with defaultCert, or nil
}

// tables holds the table of the domains without ports, and one for each port.
type tables struct {
	*table
	all    []*entry // highest rank first
	ports  []int    // the keys of byPort, sorted
	byPort map[int]*table
}

// on returns the table of a port, or for 0 that of the domains without ports.
func (t *tables) on(port int) *table {
	if port == 0 {
		return t.table
	}
	if listed := t.byPort[port]; listed != nil {
		return listed
	}
	return newTable(nil)
}

func newTables(entries map[resource.Key]*entry) *tables {
	all := slices.SortedFunc(maps.Values(entries), func(a, b *entry) int {
		return cmp.Or(
			cmp.Compare(b.res.Priority, a.res.Priority),
			cmp.Compare(b.res.Name, a.res.Name),
			cmp.Compare(b.res.Namespace, a.res.Namespace),
		)
	})
	scopes := map[int][]*entry{}
	for _, e := range all {
		for _, port := range e.res.Scopes() {
			scopes[port] = append(scopes[port], e)
		}
	}
	t := &tables{table: newTable(scopes[0]), all: all, byPort: map[int]*table{}}
	delete(scopes, 0)
	t.ports = slices.Sorted(maps.Keys(scopes))
	for port, ranked := range scopes {
		t.byPort[port] = newTable(ranked)
	}
	return t
}

// newTable indexes the patterns and custom certificates of domains.
func newTable(ranked []*entry) *table {
	t := &table{
		ranked: ranked, exact: make(map[string]ruling, len(ranked)), suffixes: map[string]ruling{},
		named: map[string][]*entry{}, wild: map[string][]*entry{},
	}
	for _, e := range t.ranked {
		for _, p := range e.patterns {
			switch {
			case p.Form == resource.HostExact && !p.HasPort():
				decide(t.exact, p.Text, e, e.res.TLS != resource.TLSOff)
			// require a dot after the *, because *shop.com also matches evilshop.com
			case p.Form == resource.HostSuffix:
				decide(t.suffixes, p.Text, e, e.res.TLS == resource.TLSEach && p.Text[0] == '.')
			}
		}
		t.enterOwn(e)
	}
	t.hosts = sync.OnceValue(t.index)
	for suffix := range t.suffixes {
		if !slices.Contains(t.lengths, len(suffix)) {
			t.lengths = append(t.lengths, len(suffix))
		}
	}
	slices.SortFunc(t.lengths, func(a, b int) int { return cmp.Compare(b, a) })
	return t
}

// index builds an index of the host patterns of all domains. A lookup in it yields the matching domain's position in
// t.ranked.
func (t *table) index() *hosts.Index {
	var patterns []hosts.Ranked
	for rank, e := range t.ranked {
		for _, p := range e.patterns {
			patterns = append(patterns, hosts.Ranked{HostPattern: p, Rank: rank})
		}
	}
	return hosts.NewIndex(patterns)
}

// owner returns the domain that selects the namespace for requests to host, or nil if no domain matches.
func (t *table) owner(host string) *resource.Domain {
	if rank, ok := t.hosts().Find(host); ok {
		return t.ranked[rank].res
	}
	return nil
}

// ruling records whether certificates may be issued for a host pattern, and which domain determined that.
type ruling struct {
	*entry
	allows bool
}

// decide records whether a domain allows issuance for a pattern. If several domains have the same pattern, the first
// one that allows issuance wins.
func decide(rulings map[string]ruling, text string, e *entry, allows bool) {
	if before, ok := rulings[text]; !ok || (allows && !before.allows) {
		rulings[text] = ruling{e, allows}
	}
}

// enterOwn adds domain e to t.named and t.wild under the names in its custom certificate, if it has one.
func (t *table) enterOwn(e *entry) {
	if e.own == nil {
		return
	}
	if e.res.DefaultCert && e.err == nil && t.fallback == nil {
		t.fallback = e.own
	}
	for _, name := range namesOf(e.own) {
		if rest, ok := strings.CutPrefix(name, "*"); ok {
			t.wild[rest] = append(t.wild[rest], e)
		} else if e.matches(name) {
			t.named[name] = append(t.named[name], e)
		}
	}
}

// namesOf returns a certificate's DNS names and IP addresses, in the same canonical form as the hosts of requests.
func namesOf(cert *tls.Certificate) []string {
	var names []string
	for _, name := range cert.Leaf.DNSNames {
		names = append(names, strings.ToLower(strings.TrimSuffix(name, ".")))
	}
	for _, ip := range cert.Leaf.IPAddresses {
		names = append(names, resource.CanonicalHost(ip.String()))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// ruling returns the issuance decision of the most specific pattern that matches name. Only exact and suffix patterns
// count. ok is false if none matches.
func (t *table) ruling(name string) (r ruling, ok bool) {
	if r, ok := t.exact[name]; ok {
		return r, true
	}
	for _, n := range t.lengths {
		if n < len(name) {
			if r, ok := t.suffixes[name[len(name)-n:]]; ok {
				return r, true
			}
		}
	}
	return ruling{}, false
}

// pattern returns the pattern through which name gets its certificate. For an exact match, this is the name itself. For
// a wildcard, it is the suffix after the *. ok is false if no domain matches.
func (t *table) pattern(name string, now time.Time) (pattern string, ok bool) {
	r, ok := t.ruling(name)
	if e := t.own(name, now); e != nil {
		r = ruling{entry: e}
		ok = true
	}
	if !ok || r.names(name) {
		return name, ok
	}
	for _, p := range r.patterns {
		if p.Form == resource.HostSuffix && p.Text[0] == '.' && p.Match(name) {
			return p.Text, true
		}
	}
	if dot := strings.IndexByte(name, '.'); r.own != nil && dot > 0 { // a wildcard certificate covers one label
		return name[dot:], true
	}
	return name, true
}

// own returns the domain whose custom certificate is served for name, or nil. Only domains in the namespace that name
// is routed to qualify. Usable, currently valid certificates take precedence. In a tie, a certificate for the exact
// name wins over a wildcard certificate.
func (t *table) own(name string, now time.Time) *entry {
	exact, valid := t.pick(t.named[name], name, now)
	if valid {
		return exact
	}
	var wild *entry
	if dot := strings.IndexByte(name, '.'); dot > 0 {
		wild, valid = t.pick(t.wild[name[dot:]], name, now)
	}
	if exact == nil || valid {
		return wild
	}
	return exact
}

// pick returns the domain among candidates whose custom certificate should be served for name, or nil. It prefers
// the first with a usable, currently valid certificate, and valid reports whether it found one.
func (t *table) pick(candidates []*entry, name string, now time.Time) (first *entry, valid bool) {
	for _, e := range candidates {
		if !e.matches(name) || !t.routes(e, name) {
			continue
		}
		if leaf := e.own.Leaf; e.err == nil && !now.Before(leaf.NotBefore) && !now.After(leaf.NotAfter) {
			return e, true
		}
		if first == nil || (first.err != nil && e.err == nil) {
			first = e
		}
	}
	return first, false
}

// routes reports whether requests for name are routed to the namespace of domain e.
func (t *table) routes(e *entry, name string) bool {
	owner := t.owner(name)
	return owner != nil && owner.Namespace == e.res.Namespace
}
