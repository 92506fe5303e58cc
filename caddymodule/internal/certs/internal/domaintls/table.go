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
	res        *resource.Domain
	patterns   []resource.HostPattern
	customCert *tls.Certificate // the custom certificate, with Leaf set; nil if absent or unreadable
	certErr    error            // why the custom certificate is unusable, or nil
}

// matches reports whether one of the patterns matches name.
func (e *entry) matches(name string) bool {
	return slices.ContainsFunc(e.patterns, func(p resource.HostPattern) bool { return p.Match(name) })
}

// listsExactly reports whether the domain lists name as an exact pattern.
func (e *entry) listsExactly(name string) bool {
	return slices.ContainsFunc(e.patterns, func(p resource.HostPattern) bool {
		return p.Form == resource.HostExact && p.Text == name
	})
}

// table is the immutable index that handshakes look names up in.
type table struct {
	byPriority []*entry            // all domains in routing order
	hosts      func() *hosts.Index // indexes all patterns; built on first use

	exact         map[string]decision // issuance decisions, by exact name
	suffixes      map[string]decision // issuance decisions, by the suffix after the *
	suffixLengths []int               // distinct key lengths in suffixes, longest first

	certsByName   map[string][]*entry // domains by the exact names in their certificates, in routing order
	certsBySuffix map[string][]*entry // domains by their certificates' wildcard suffixes, in routing order

	defaultCert *tls.Certificate // from the first usable domain with defaultCert, or nil
}

// tables holds the table of the domains without ports, which is embedded, and one for each port that a domain lists.
type tables struct {
	*table
	all    []*entry // all domains in routing order
	ports  []int    // the keys of byPort, sorted
	byPort map[int]*table
}

// forPort returns the table of a port, or for 0 that of the domains without ports. A port that no domain lists has an
// empty table.
func (t *tables) forPort(port int) *table {
	if port == 0 {
		return t.table
	}
	if listed := t.byPort[port]; listed != nil {
		return listed
	}
	return newTable(nil)
}

// newTables sorts the domains into routing order, highest priority first, and builds a table for each port.
func newTables(entries map[resource.Key]*entry) *tables {
	all := slices.SortedFunc(maps.Values(entries), func(a, b *entry) int {
		return cmp.Or(
			cmp.Compare(b.res.Priority, a.res.Priority),
			cmp.Compare(b.res.Name, a.res.Name),
			cmp.Compare(b.res.Namespace, a.res.Namespace),
		)
	})

	domainsByPort := map[int][]*entry{}
	for _, e := range all {
		for _, port := range e.res.PortsOrZero() { // its ports, or 0 if it has none
			domainsByPort[port] = append(domainsByPort[port], e)
		}
	}

	t := &tables{table: newTable(domainsByPort[0]), all: all, byPort: map[int]*table{}}
	delete(domainsByPort, 0)
	t.ports = slices.Sorted(maps.Keys(domainsByPort))
	for port, domains := range domainsByPort {
		t.byPort[port] = newTable(domains)
	}
	return t
}

// newTable indexes the patterns and custom certificates of domains, which are in routing order.
func newTable(byPriority []*entry) *table {
	t := &table{
		byPriority:    byPriority,
		exact:         make(map[string]decision, len(byPriority)),
		suffixes:      map[string]decision{},
		certsByName:   map[string][]*entry{},
		certsBySuffix: map[string][]*entry{},
	}

	for _, e := range t.byPriority {
		t.indexPatterns(e)
		t.indexCertificate(e)
	}

	t.hosts = sync.OnceValue(t.buildHostIndex)
	for suffix := range t.suffixes {
		if !slices.Contains(t.suffixLengths, len(suffix)) {
			t.suffixLengths = append(t.suffixLengths, len(suffix))
		}
	}
	slices.SortFunc(t.suffixLengths, func(a, b int) int { return cmp.Compare(b, a) })
	return t
}

// indexPatterns records in t.exact and t.suffixes whether domain e allows issuance for its patterns.
func (t *table) indexPatterns(e *entry) {
	for _, p := range e.patterns {
		switch {
		case p.Form == resource.HostExact && !p.HasPort():
			allowsIssuance := e.res.TLS != resource.TLSOff
			recordDecision(t.exact, p.Text, e, allowsIssuance)
		case p.Form == resource.HostSuffix:
			// TLSEach obtains a certificate for each matching name that a client asks for. p.Text is the part after
			// the *, and must start with a dot, because *shop.com also matches evilshop.com.
			allowsIssuance := e.res.TLS == resource.TLSEach && p.Text[0] == '.'
			recordDecision(t.suffixes, p.Text, e, allowsIssuance)
		}
	}
}

// buildHostIndex builds an index of the host patterns of all domains. A lookup in it yields the matching domain's rank,
// which is its position in t.byPriority.
func (t *table) buildHostIndex() *hosts.Index {
	var patterns []hosts.Ranked
	for rank, e := range t.byPriority {
		for _, p := range e.patterns {
			patterns = append(patterns, hosts.Ranked{HostPattern: p, Rank: rank})
		}
	}
	return hosts.NewIndex(patterns)
}

// routingDomain returns the domain that selects the namespace for requests to host, or nil if no domain matches.
func (t *table) routingDomain(host string) *resource.Domain {
	if rank, ok := t.hosts().Find(host); ok {
		return t.byPriority[rank].res
	}
	return nil
}

// decision records whether certificates may be issued for a host pattern, and which domain determined that.
type decision struct {
	*entry
	allowsIssuance bool
}

// recordDecision records whether a domain allows issuance for a pattern. If several domains have the same pattern, the
// first one that allows issuance wins.
func recordDecision(decisions map[string]decision, text string, e *entry, allows bool) {
	if before, ok := decisions[text]; !ok || (allows && !before.allowsIssuance) {
		decisions[text] = decision{entry: e, allowsIssuance: allows}
	}
}

// indexCertificate adds domain e to t.certsByName and t.certsBySuffix under the names in its custom certificate, if it
// has one. It also sets t.defaultCert if e is the first domain with a usable default certificate.
func (t *table) indexCertificate(e *entry) {
	if e.customCert == nil {
		return
	}
	if e.res.DefaultCert && e.certErr == nil && t.defaultCert == nil {
		t.defaultCert = e.customCert
	}

	for _, name := range certificateNames(e.customCert) {
		if rest, ok := strings.CutPrefix(name, "*"); ok {
			t.certsBySuffix[rest] = append(t.certsBySuffix[rest], e)
		} else if e.matches(name) {
			t.certsByName[name] = append(t.certsByName[name], e)
		}
	}
}

// certificateNames returns a certificate's DNS names and IP addresses, in the same canonical form as the hosts of
// requests.
func certificateNames(cert *tls.Certificate) []string {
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

// decisionFor returns the issuance decision of the most specific pattern that matches name. Only exact and suffix
// patterns count. ok is false if none matches.
func (t *table) decisionFor(name string) (r decision, ok bool) {
	if r, ok := t.exact[name]; ok {
		return r, true
	}

	for _, n := range t.suffixLengths {
		if n < len(name) {
			if r, ok := t.suffixes[name[len(name)-n:]]; ok {
				return r, true
			}
		}
	}
	return decision{}, false
}

// providingPattern returns the pattern through which name gets its certificate. For an exact match, this is the name
// itself. For a wildcard, it is the suffix after the *, such as ".example.com". ok is false if no domain matches.
func (t *table) providingPattern(name string, now time.Time) (pattern string, ok bool) {
	provider, ok := t.decisionFor(name)
	// A domain with a custom certificate for name takes precedence over one that decides about issuance.
	if e := t.customCertDomain(name, now); e != nil {
		provider = decision{entry: e}
		ok = true
	}
	if !ok {
		return name, false
	}
	if provider.listsExactly(name) {
		return name, true
	}

	for _, p := range provider.patterns {
		if p.Form == resource.HostSuffix && p.Text[0] == '.' && p.Match(name) {
			return p.Text, true
		}
	}

	// The domain matches through a pattern of another form. Assume that its custom certificate is a wildcard
	// certificate, which covers one label.
	if dot := strings.IndexByte(name, '.'); provider.customCert != nil && dot > 0 {
		return name[dot:], true
	}
	return name, true
}

// customCertDomain returns the domain whose custom certificate is served for name, or nil. Only domains in the
// namespace that name is routed to qualify. Usable, currently valid certificates take precedence. In a tie, a
// certificate for the exact name wins over a wildcard certificate.
func (t *table) customCertDomain(name string, now time.Time) *entry {
	exact, valid := t.pickCustomCert(t.certsByName[name], name, now)
	if valid {
		return exact
	}

	var wildcard *entry
	if dot := strings.IndexByte(name, '.'); dot > 0 {
		wildcard, valid = t.pickCustomCert(t.certsBySuffix[name[dot:]], name, now)
	}
	if exact == nil || valid {
		return wildcard
	}
	return exact
}

// pickCustomCert returns the domain among candidates whose custom certificate should be served for name, or nil. It
// prefers the first with a usable, currently valid certificate, and valid reports whether it found one. Otherwise it
// takes the first with a usable certificate, or else the first of all.
func (t *table) pickCustomCert(candidates []*entry, name string, now time.Time) (best *entry, valid bool) {
	for _, e := range candidates {
		if !e.matches(name) || !t.routesToNamespaceOf(e, name) {
			continue
		}

		if leaf := e.customCert.Leaf; e.certErr == nil && !now.Before(leaf.NotBefore) && !now.After(leaf.NotAfter) {
			return e, true
		}
		if best == nil || (best.certErr != nil && e.certErr == nil) {
			best = e
		}
	}
	return best, false
}

// routesToNamespaceOf reports whether requests for name are routed to the namespace of domain e.
func (t *table) routesToNamespaceOf(e *entry, name string) bool {
	owner := t.routingDomain(name)
	return owner != nil && owner.Namespace == e.res.Namespace
}
