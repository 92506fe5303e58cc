package certs

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"iter"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/caddyserver/certmagic"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/caddymodule/certs/internal/domaintls"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/certstore"
)

// maxStatusNames bounds the names in the status of one domain.
const maxStatusNames = 1000

// Status returns the certificate status of a domain: its custom (uploaded) certificate, warnings, and the state of each
// of its names.
func (c *Config) Status(ctx context.Context, key resource.Key) (adminext.DomainStatus, error) {
	k := c.keeper
	now := time.Now()
	domain, ok := k.Domain(key)
	if !ok {
		return adminext.DomainStatus{}, resource.Errorf(resource.NotFound, "domain not found: %s", key.Name)
	}

	status := adminext.DomainStatus{TLS: domain.TLS, Names: []adminext.NameStatus{}, Warnings: []string{}}
	var findings lint.Findings
	if domain.CustomCert != nil {
		status.Certificate = describeCertificate(domain.CustomCert)
		// UnderField only adds a prefix to each message.
		findings = lint.CertificateFindings(domain.CustomCert, now).UnderField("", "the certificate ")
	}
	if domain.CustomCertErr != nil {
		findings.Add(lint.NoCertificate, "cert", "the certificate is not served: %v", domain.CustomCertErr)
	}

	// Warn about each name whose requests go to a domain of another namespace.
	for name, namespace := range k.ElsewhereOn(domain.Port, key, domain.ExactNames) {
		if domain.HasCustomCert {
			findings.Add(
				lint.HostInOtherNamespace, "patterns",
				"the certificate is not served for %s: requests for it are routed in the namespace %s", name, namespace,
			)
		} else {
			findings.Add(
				lint.HostInOtherNamespace, "patterns", "requests for %s are routed in the namespace %s", name,
				namespace,
			)
		}
	}

	slices.SortFunc(findings, func(a, b lint.Finding) int { return cmp.Compare(a.Message, b.Message) })
	for _, f := range findings {
		f.Resource = lint.Resource(key)
		status.Findings = append(status.Findings, f)
		status.Warnings = append(status.Warnings, f.Message)
	}

	storage := c.ctx.Storage()
	issuers := issuersIn(ctx, storage)
	names := c.statusNamesOf(ctx, domain, storage, issuers)
	if len(names) > maxStatusNames {
		status.More = len(names) - maxStatusNames // the number of names left out
		names = names[:maxStatusNames]
	}
	for _, name := range names {
		status.Names = append(status.Names, c.nameStatus(ctx, name, domain, storage, issuers))
	}
	return status, ctx.Err()
}

func describeCertificate(cert *x509.Certificate) *adminext.CertificateStatus {
	names := append([]string{}, cert.DNSNames...)
	for _, ip := range cert.IPAddresses {
		names = append(names, ip.String())
	}
	return &adminext.CertificateStatus{
		Names: names, Issuer: cert.Issuer.String(), Serial: cert.SerialNumber.Text(16),
		NotBefore: cert.NotBefore.UTC(), NotAfter: cert.NotAfter.UTC(),
	}
}

// statusNamesOf returns the hostnames to show in the status of domain d. Its exact names come first. They are followed
// by names that match its wildcards and have an issuance record on this node or a certificate in storage.
func (c *Config) statusNamesOf(
	ctx context.Context, d domaintls.Domain, storage certmagic.Storage, issuers []string,
) []string {
	exact := slices.Clone(d.ExactNames)
	var wildcardNames []string
	addIfUnderWildcard := func(name string) {
		// AllowOn returns the domain that allows issuance of a certificate for the name on that port.
		allowingDomain, err := c.keeper.AllowOn(d.Port, name)
		if err == nil && allowingDomain == d.Key && !slices.Contains(exact, name) {
			wildcardNames = append(wildcardNames, name)
		}
	}

	if d.TLS == resource.TLSEach { // only then do names under a wildcard get certificates
		for name := range c.keeper.issuances.All() {
			addIfUnderWildcard(name)
		}
		for _, issuer := range issuers {
			certDirs, err := storage.List(ctx, certmagic.StorageKeys.CertsPrefix(issuer), false) // false: not recursive
			if err != nil {
				continue
			}
			for _, dir := range certDirs {
				addIfUnderWildcard(path.Base(dir)) // each directory is named after its host
			}
		}
	}

	slices.Sort(wildcardNames)
	return append(exact, slices.Compact(wildcardNames)...)
}

// nameStatus describes which certificate a name of domain d is served with, or why it has none.
func (c *Config) nameStatus(
	ctx context.Context, name string, d domaintls.Domain, storage certmagic.Storage, issuers []string,
) adminext.NameStatus {
	k := c.keeper
	status := adminext.NameStatus{Name: name, Source: "none"}
	setCertificate := func(leaf *x509.Certificate) {
		notBefore := leaf.NotBefore.UTC()
		notAfter := leaf.NotAfter.UTC()
		status.Issuer = leaf.Issuer.String()
		status.Serial = leaf.SerialNumber.Text(16)
		status.NotBefore = &notBefore
		status.NotAfter = &notAfter
	}

	if customCert, customDomain := k.CertificateOn(d.Port, name); customCert != nil {
		status.Source = "own"
		status.Domain = customDomain.Namespace + "/" + customDomain.Name
		setCertificate(customCert.Leaf)
		return status
	}

	// Without a custom certificate, one must be issued. Find the domain that allows this, and what may prevent it.
	allowingDomain, denialErr := k.AllowOn(d.Port, name)
	switch {
	case denialErr != nil:
		status.Reason = denialErr.Error()
	case c.caddyProvidesCertificate(name):
		status.Reason = "Caddy's own configuration has a certificate for it"
	case !c.isOnDemand(name):
		status.Reason = "on-demand TLS is not enabled: a site for it needs tls { on_demand }"
	case allowingDomain != d.Key:
		status.Reason = "domain " + allowingDomain.Namespace + "/" + allowingDomain.Name + " takes precedence for this name"
	}

	leaf, issuer := loadCertificate(ctx, storage, issuers, name)
	if leaf != nil {
		status.Storage = path.Dir(certmagic.StorageKeys.SiteCert(issuer, name))
	}

	// Bring this node's issuance record for the name up to date with what other nodes have stored.
	record, _ := k.issuances.Get(name)
	if leaf != nil && !record.FailedAt.IsZero() {
		k.issuances.RecordCertificate(name, leaf) // maybe another node has succeeded
	} else if leaf == nil && denialErr == nil {
		k.loadFailures(ctx, storage, name)
	}

	record, _ = k.issuances.Get(name)
	if leaf == nil {
		leaf = record.Leaf // the issuer may use its own storage
	}
	if leaf == nil && denialErr == nil {
		// The backoff after a failed issuance may apply to more names than this one.
		if backoff, inBackoff := k.backoffOf(name, allowingDomain, time.Now()); inBackoff {
			record = backoff
		}
	}

	if leaf != nil && denialErr == nil {
		status.Source = "issued"
		setCertificate(leaf)
	}

	status.Error = record.Problem
	status.ErrorType = record.ProblemType
	status.ErrorTime = optionalTime(record.FailedAt)
	status.Obtaining = optionalTime(record.Obtaining) // when the current attempt began
	status.NextTry = optionalTime(record.RetryAt)
	status.Lock = c.lockHolder("issue_cert_" + name) // CertMagic's name for the issuance lock
	return status
}

// optionalTime returns t in UTC, or nil if t is zero.
func optionalTime(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	t = t.UTC()
	return &t
}

// loadCertificate returns the stored certificate for name that expires last, and its issuer.
func loadCertificate(
	ctx context.Context, storage certmagic.Storage, issuers []string, name string,
) (leaf *x509.Certificate, issuer string) {
	for _, candidate := range issuers {
		data, err := storage.Load(ctx, certmagic.StorageKeys.SiteCert(candidate, name))
		if err != nil {
			continue
		}
		block, _ := pem.Decode(data)
		if block == nil {
			continue
		}

		cert, err := x509.ParseCertificate(block.Bytes)
		if err == nil && (leaf == nil || cert.NotAfter.After(leaf.NotAfter)) {
			leaf = cert
			issuer = candidate
		}
	}
	return leaf, issuer
}

// lockHolder returns the ID of the node that holds a certificate storage lock, or "".
func (c *Config) lockHolder(lock string) string {
	db := c.keeper.node.Store.DB()
	if db == nil {
		return ""
	}

	var held struct {
		Session string `json:"session"`
	}
	rec, ok, err := db.Get(resource.Key{Kind: state.Lock, Name: certstore.LockPrefix + lock})
	if err != nil || !ok || json.Unmarshal(rec.Data, &held) != nil {
		return ""
	}

	if dash := strings.LastIndexByte(held.Session, '-'); dash > 0 {
		return held.Session[:dash] // the suffix distinguishes restarts of the node
	}
	return held.Session
}

// maxListedNames bounds the names that are listed for one certificate.
const maxListedNames = 10

// Expiring yields the certificates in the selected namespaces that have expired or expire soon. It covers all custom
// certificates. An issued certificate is included only if this node has served it and its renewal is overdue.
func (k *Keeper) Expiring(selected func(namespace string) bool) iter.Seq[traffic.Certificate] {
	return func(yield func(traffic.Certificate) bool) {
		now := time.Now()
		yieldIfSelected := func(domain resource.Key, source string, cert *x509.Certificate) bool {
			names := describeCertificate(cert).Names
			return !selected(domain.Namespace) || yield(traffic.Certificate{
				Namespace: domain.Namespace, Domain: domain.Name, Names: names[:min(len(names), maxListedNames)],
				Source: source, NotAfter: cert.NotAfter.UTC(),
			})
		}

		for d := range k.Domains() {
			if d.CustomCert != nil && resource.ExpiresSoon(d.CustomCert, now) &&
				!yieldIfSelected(d.Key, "own", d.CustomCert) {
				return
			}
		}

		k.refreshIssuances()
		for name, record := range k.issuances.All() {
			if record.Leaf == nil || !isRenewalOverdue(record.Leaf, now) {
				continue
			}
			// Allow returns the domain that allows issuance for the name.
			if domain, err := k.Allow(name); err == nil && !yieldIfSelected(domain, "issued", record.Leaf) {
				return
			}
		}
	}
}

// isRenewalOverdue reports whether a certificate is more than halfway through its renewal window. The window is the
// last third of the certificate's lifetime.
func isRenewalOverdue(cert *x509.Certificate, now time.Time) bool {
	return cert.NotAfter.Sub(now) < cert.NotAfter.Sub(cert.NotBefore)/6
}
