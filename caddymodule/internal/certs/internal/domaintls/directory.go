package domaintls

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Opener decrypts the private keys of stored domains.
type Opener interface {
	// Open decrypts the value of a field of a stored resource.
	Open(key resource.Key, field, sealed string) (plain string, err error)
}

// Directory indexes the stored domains. It is safe for concurrent use, and the methods that handshakes and requests
// call never block.
//
// Methods with a port parameter consider only the domains that list that port. Port 0 selects the domains that list
// no ports.
type Directory struct {
	keys           Opener
	table          atomic.Pointer[tables]
	servedPatterns seenPatterns
	changed        chan struct{} // see News; capacity 1

	mu      sync.Mutex // held while building a table
	entries map[resource.Key]*entry
}

// New returns an empty directory.
func New(keys Opener) *Directory {
	d := &Directory{keys: keys, changed: make(chan struct{}, 1), entries: map[resource.Key]*entry{}}
	d.table.Store(newTables(nil))
	return d
}

// Update replaces the full set of domains, reusing the parsed form of unchanged ones. An unusable certificate does
// not affect other domains; [Directory.Domain] reports its error.
func (d *Directory) Update(domains iter.Seq[*resource.Domain]) {
	d.mu.Lock()
	defer d.mu.Unlock()

	entries := make(map[resource.Key]*entry, len(d.entries))
	for res := range domains {
		entries[res.Key()] = d.newEntry(res, d.entries[res.Key()])
	}
	d.entries = entries
	d.publish()
}

// publish rebuilds the lookup table from d.entries, stores it, and signals d.changed. The caller must hold d.mu.
func (d *Directory) publish() {
	d.table.Store(newTables(d.entries))
	select {
	case d.changed <- struct{}{}:
	default:
	}
}

// News returns a channel that signals changes to the domains. It supports only one receiver.
func (d *Directory) News() <-chan struct{} { return d.changed }

// Retry parses unusable certificates again. Call it when more private keys may have become decryptable.
func (d *Directory) Retry() {
	d.mu.Lock()
	defer d.mu.Unlock()

	changed := false
	for key, e := range d.entries {
		if e.certErr != nil {
			changed = true
			d.entries[key] = d.newEntry(e.res, nil) // nil: reuse nothing
		}
	}
	if changed {
		d.publish()
	}
}

// newEntry parses the patterns and the custom certificate of the domain res. It reuses what is unchanged in previous,
// which is the last result for the same domain, or nil.
func (d *Directory) newEntry(res *resource.Domain, previous *entry) *entry {
	if previous != nil && previous.res == res && previous.certErr == nil {
		return previous
	}

	e := &entry{res: res}
	for _, text := range res.Patterns {
		// Skip invalid patterns, which another release may have stored.
		if p, err := resource.ParseHostPattern(text); err == nil {
			e.patterns = append(e.patterns, p)
		}
	}

	if res.Cert == "" {
		return e
	}
	parsedBefore := previous != nil && previous.certErr == nil && previous.customCert != nil
	if parsedBefore && previous.res.Cert == res.Cert && previous.res.PrivateKey == res.PrivateKey {
		e.customCert = previous.customCert
		return e
	}
	e.customCert, e.certErr = d.parseCertificate(res)
	return e
}

// parseCertificate parses the custom certificate of a domain. On error, the returned certificate has no private key.
// Errors never include the key.
func (d *Directory) parseCertificate(res *resource.Domain) (*tls.Certificate, error) {
	key, err := d.keys.Open(res.Key(), "key", res.PrivateKey)
	if err != nil {
		return certificateWithoutKey(res), fmt.Errorf("its private key cannot be read: %w", err)
	}
	cert, err := tls.X509KeyPair([]byte(res.Cert), []byte(key))
	if err != nil {
		return certificateWithoutKey(res), fmt.Errorf("it cannot be used: %w", err)
	}
	return &cert, nil // X509KeyPair has set Leaf
}

// certificateWithoutKey returns the certificate of a domain without its private key, or nil.
func certificateWithoutKey(res *resource.Domain) *tls.Certificate {
	if leaf := res.ParseLeafCertificate(); leaf != nil {
		return &tls.Certificate{Leaf: leaf}
	}
	return nil
}

// Reasons why a name gets no certificate. Errors from [Directory.Allow] wrap one of these.
var (
	// ErrNoDomain means that no domain matches the name.
	ErrNoDomain = errors.New("no domain matches it")
	// ErrUnderWildcard means that the name matches only a wildcard, and the domain allows certificates only for exact
	// names.
	ErrUnderWildcard = errors.New("it matches only a wildcard")
	// ErrTLSOff means that the name's domain disables issuance.
	ErrTLSOff = errors.New("its domain has tls off")
	// ErrUnderscore means that the name contains an underscore, which CAs and Caddy reject.
	ErrUnderscore = errors.New("no certificates are issued for names with an underscore")
	// ErrHasCustomCert means that a domain has a custom certificate for the name.
	ErrHasCustomCert = errors.New("a domain provides its own certificate for it")
)

// Allow is like [Directory.AllowOn], but succeeds if any port allows issuance, because all ports share the certificate
// that is issued for a name.
func (d *Directory) Allow(name string) (resource.Key, error) {
	key, err := d.AllowOn(0, name)
	if err != nil {
		for _, port := range d.table.Load().ports {
			if key, err := d.AllowOn(port, name); err == nil {
				return key, nil
			}
		}
	}
	return key, err
}

// AllowOn returns the domain that allows an automatic certificate to be issued for name, or an error if none does. The
// name is lowercase ASCII. A custom certificate for name rules out issuance. Otherwise the domain with the most
// specific matching pattern decides. If several are equally specific, it is enough that one allows issuance.
func (d *Directory) AllowOn(port int, name string) (resource.Key, error) {
	name = canonicalName(name)
	table := d.table.Load().forPort(port)
	if custom := table.customCertDomain(name, time.Now()); custom != nil {
		if custom.certErr != nil {
			return resource.Key{}, fmt.Errorf("%w: %s, but %w", ErrHasCustomCert, custom.res.Key(), custom.certErr)
		}
		return resource.Key{}, fmt.Errorf("%w: %s", ErrHasCustomCert, custom.res.Key())
	}

	decision, ok := table.decisionFor(name)
	if !ok {
		return resource.Key{}, ErrNoDomain
	}
	if decision.allowsIssuance {
		if strings.IndexByte(name, '_') >= 0 {
			return resource.Key{}, ErrUnderscore
		}
		return decision.res.Key(), nil
	}

	switch domain := decision.res; domain.TLS {
	case resource.TLSOff:
		return resource.Key{}, fmt.Errorf("%w: %s", ErrTLSOff, domain.Key())
	case resource.TLSEach:
		// "tls each" asks for a certificate for each name under a wildcard, but does not cover a pattern such as
		// *example.com.
		return resource.Key{}, fmt.Errorf(
			"%w: %s has a pattern like *example.com, but tls: each needs *.example.com", ErrUnderWildcard, domain.Key(),
		)
	default:
		return resource.Key{}, fmt.Errorf(
			"%w: %s has tls: %s, but names under a wildcard need tls: each",
			ErrUnderWildcard, domain.Key(), domain.TLS,
		)
	}
}

// Certificate returns the custom certificate for name among the domains without ports, or nil. The caller must not
// modify it.
func (d *Directory) Certificate(name string) *tls.Certificate {
	cert, _ := d.CertificateOf(name)
	return cert
}

// CertificateOf is like [Directory.Certificate], and also returns the domain that provides it.
func (d *Directory) CertificateOf(name string) (cert *tls.Certificate, domain resource.Key) {
	return d.CertificateOn(0, name)
}

// CertificateOn is [Directory.CertificateOf] for the domains of a port.
func (d *Directory) CertificateOn(port int, name string) (cert *tls.Certificate, domain resource.Key) {
	table := d.table.Load().forPort(port)
	if e := table.customCertDomain(canonicalName(name), time.Now()); e != nil && e.certErr == nil {
		return e.customCert, e.res.Key()
	}
	return nil, resource.Key{}
}

// Default returns the default certificate. It returns nil if there is none, if a certificate may be issued for name,
// or if a domain has a custom certificate for name.
func (d *Directory) Default(port int, name string) *tls.Certificate {
	cert := d.table.Load().forPort(port).defaultCert
	if cert == nil {
		return nil
	}

	if _, err := d.AllowOn(port, name); err == nil || errors.Is(err, ErrHasCustomCert) {
		return nil
	}
	return cert
}

// Elsewhere finds the hostnames in names whose requests are routed outside the namespace of the domain identified by
// key. It maps each to the namespace that receives its requests. The domain's custom certificate is not served for
// these hostnames.
func (d *Directory) Elsewhere(key resource.Key, names []string) map[string]string {
	return d.ElsewhereOn(0, key, names)
}

// ElsewhereOn is [Directory.Elsewhere] for the domains of a port.
func (d *Directory) ElsewhereOn(port int, key resource.Key, names []string) map[string]string {
	t := d.table.Load().forPort(port)
	elsewhere := map[string]string{}
	for _, name := range names {
		routingDomain := t.routingDomain(canonicalName(name))
		if routingDomain != nil && routingDomain.Namespace != key.Namespace {
			elsewhere[name] = routingDomain.Namespace
		}
	}
	return elsewhere
}

// Granted records that a domain has provided a certificate for name, for use by [Directory.Misdirected]. If the name
// matched a wildcard, the record covers all names under that wildcard. Granted is idempotent.
func (d *Directory) Granted(name string) {
	name = canonicalName(name)
	if d.servedPatterns.has(name) {
		return
	}
	if pattern, ok := d.table.Load().providingPattern(name, time.Now()); ok {
		d.servedPatterns.add(pattern)
	}
}

// Misdirected reports whether a domain once provided a certificate for host, but none does now. host is a request's
// host, as returned by [resource.CanonicalHost].
func (d *Directory) Misdirected(host string) bool {
	if !d.servedPatterns.has(host) || d.table.Load().defaultCert != nil {
		return false
	}
	_, err := d.AllowOn(0, host)
	return err != nil && !errors.Is(err, ErrHasCustomCert)
}

// Exact reports whether a domain lists name as an exact pattern, rather than only matching it by wildcard.
func (d *Directory) Exact(name string) bool {
	t := d.table.Load()
	name = canonicalName(name)
	lists := func(port int) bool { return t.forPort(port).exact[name].entry != nil }
	return lists(0) || slices.ContainsFunc(t.ports, lists)
}

// Domain describes one domain in the directory.
type Domain struct {
	// Key identifies the domain.
	Key resource.Key
	// Version is the store revision of the domain.
	Version uint64
	// Port is the first of its ports, or 0.
	Port int
	// Ports lists all its ports. The caller must not modify it.
	Ports []int
	// TLS is the domain's tls field.
	TLS string
	// ExactNames lists the domain's patterns that are plain hostnames, with no wildcard or port.
	ExactNames []string
	// Prefetch is true if certificates for ExactNames should be obtained in advance.
	Prefetch bool
	// HasCustomCert is true if the domain has a custom certificate.
	HasCustomCert bool
	// CustomCert is the parsed custom certificate, or nil if it is absent or unreadable.
	CustomCert *x509.Certificate
	// CustomCertErr is the reason why the custom certificate is unusable, or nil.
	CustomCertErr error
}

// Domain returns the domain with the given key, and reports whether it exists.
func (d *Directory) Domain(key resource.Key) (Domain, bool) {
	d.mu.Lock()
	e := d.entries[key]
	d.mu.Unlock()
	if e == nil {
		return Domain{}, false
	}
	return e.describe(), true
}

// Domains yields all domains in routing order, highest priority first.
func (d *Directory) Domains() iter.Seq[Domain] {
	return func(yield func(Domain) bool) {
		for _, e := range d.table.Load().all {
			if !yield(e.describe()) {
				return
			}
		}
	}
}

// describe returns the exported view of the entry.
func (e *entry) describe() Domain {
	d := Domain{
		Key:           e.res.Key(),
		Version:       e.res.Version,
		Port:          e.res.PortsOrZero()[0], // never empty: it is [0] for a domain without ports
		Ports:         e.res.Ports,
		TLS:           e.res.TLS,
		Prefetch:      e.res.Prefetch,
		HasCustomCert: e.res.Cert != "",
		CustomCertErr: e.certErr,
	}

	for _, p := range e.patterns {
		if p.Form == resource.HostExact && !p.HasPort() {
			d.ExactNames = append(d.ExactNames, p.Text)
		}
	}

	if e.customCert != nil {
		d.CustomCert = e.customCert.Leaf
	}
	return d
}

// canonicalName converts a hostname or IP address to the form used as a lookup key. Hostnames are lowercased and lose a
// trailing dot.
func canonicalName(name string) string {
	if strings.IndexByte(name, ':') >= 0 { // an IPv6 address
		return resource.CanonicalHost("[" + strings.Trim(name, "[]") + "]")
	}
	return strings.ToLower(strings.TrimSuffix(name, "."))
}
