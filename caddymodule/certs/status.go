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
	now := time.Now()
	domain, ok := c.keeper.Domain(key)
	if !ok {
		return adminext.DomainStatus{}, resource.Errorf(resource.NotFound, "domain not found: %s", key.Name)
	}

	status := adminext.DomainStatus{TLS: domain.TLS, Names: []adminext.NameStatus{}, Warnings: []string{}}
	if domain.CustomCert != nil {
		status.Certificate = describeCertificate(domain.CustomCert)
	}
	for _, f := range c.keeper.domainFindings(key, domain, now) {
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

// domainFindings returns the warnings about a domain, sorted by message: problems with its custom certificate, and
// names whose requests go to a domain of another namespace.
func (k *Keeper) domainFindings(key resource.Key, domain domaintls.Domain, now time.Time) lint.Findings {
	var findings lint.Findings
	if domain.CustomCert != nil {
		// UnderField only adds a prefix to each message.
		findings = lint.CertificateFindings(domain.CustomCert, now).UnderField("", "the certificate ")
	}
	if domain.CustomCertErr != nil {
		findings.Add(lint.NoCertificate, "cert", "the certificate is not served: %v", domain.CustomCertErr)
	}

	format := "requests for %s are routed in the namespace %s"
	if domain.HasCustomCert {
		format = "the certificate is not served for %s: requests for it are routed in the namespace %s"
	}
	for name, namespace := range k.ElsewhereOn(domain.Port, key, domain.ExactNames) {
		findings.Add(lint.HostInOtherNamespace, "patterns", format, name, namespace)
	}

	slices.SortFunc(findings, func(a, b lint.Finding) int { return cmp.Compare(a.Message, b.Message) })
	return findings
}

func describeCertificate(cert *x509.Certificate) *adminext.CertificateStatus {
	names := append([]string{}, cert.DNSNames...)
	for _, ip := range cert.IPAddresses {
		names = append(names, ip.String())
	}
	return &adminext.CertificateStatus{
		Names:     names,
		Issuer:    cert.Issuer.String(),
		Serial:    cert.SerialNumber.Text(16),
		NotBefore: cert.NotBefore.UTC(),
		NotAfter:  cert.NotAfter.UTC(),
	}
}

// statusNamesOf returns the hostnames to show in the status of domain d. Its exact names come first. They are followed
// by names that match its wildcards and have an issuance record on this node or a certificate in storage.
func (c *Config) statusNamesOf(
	ctx context.Context, d domaintls.Domain, storage certmagic.Storage, issuers []string,
) []string {
	exact := slices.Clone(d.ExactNames)
	if d.TLS != resource.TLSEach { // only in that mode do names under a wildcard get certificates
		return exact
	}

	isUnderWildcard := func(name string) bool {
		// AllowOn returns the domain that allows issuance of a certificate for the name on that port.
		allowingDomain, err := c.keeper.AllowOn(d.Port, name)
		return err == nil && allowingDomain == d.Key && !slices.Contains(exact, name)
	}

	var wildcardNames []string
	for name := range c.keeper.issuances.All() {
		if isUnderWildcard(name) {
			wildcardNames = append(wildcardNames, name)
		}
	}
	for _, issuer := range issuers {
		certDirs, err := storage.List(ctx, certmagic.StorageKeys.CertsPrefix(issuer), false) // false: not recursive
		if err != nil {
			continue
		}
		for _, dir := range certDirs {
			if name := path.Base(dir); isUnderWildcard(name) { // each directory is named after its host
				wildcardNames = append(wildcardNames, name)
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
	if customCert, customDomain := k.CertificateOn(d.Port, name); customCert != nil {
		status.Source = "own"
		status.Domain = customDomain.Namespace + "/" + customDomain.Name
		setCertificate(&status, customCert.Leaf)
		return status
	}

	// Without a custom certificate, one must be issued, which a domain has to allow.
	allowingDomain, denialErr := k.AllowOn(d.Port, name)
	allowed := denialErr == nil
	if allowed {
		status.Reason = c.issuanceObstacle(name, d.Key, allowingDomain)
	} else {
		status.Reason = denialErr.Error()
	}

	leaf, issuer := loadCertificate(ctx, storage, issuers, name)
	if leaf != nil {
		status.Storage = path.Dir(certmagic.StorageKeys.SiteCert(issuer, name))
	}

	record := k.syncIssuance(ctx, storage, name, leaf, allowed)
	if leaf == nil {
		leaf = record.Leaf // the issuer may use its own storage
	}
	switch {
	case allowed && leaf != nil:
		status.Source = "issued"
		setCertificate(&status, leaf)
	case allowed:
		// The backoff after a failed issuance may apply to more names than this one.
		if backoff, inBackoff := k.backoffOf(name, allowingDomain, time.Now()); inBackoff {
			record = backoff
		}
	}

	status.Error = record.Problem
	status.ErrorType = record.ProblemType
	status.ErrorTime = optionalTime(record.FailedAt)
	status.Obtaining = optionalTime(record.Obtaining) // when the current attempt began
	status.NextTry = optionalTime(record.RetryAt)
	status.Lock = c.lockHolder("issue_cert_" + name) // CertMagic's name for the issuance lock
	return status
}

// setCertificate copies the issuer, serial number and validity period of leaf to status.
func setCertificate(status *adminext.NameStatus, leaf *x509.Certificate) {
	notBefore := leaf.NotBefore.UTC()
	notAfter := leaf.NotAfter.UTC()
	status.Issuer = leaf.Issuer.String()
	status.Serial = leaf.SerialNumber.Text(16)
	status.NotBefore = &notBefore
	status.NotAfter = &notAfter
}

// issuanceObstacle explains why domain gets no certificate for a name that allowingDomain allows. It returns "" if
// nothing prevents that.
func (c *Config) issuanceObstacle(name string, domain, allowingDomain resource.Key) string {
	switch {
	case c.caddyProvidesCertificate(name):
		return "Caddy's own configuration has a certificate for it"
	case !c.isOnDemand(name):
		return "on-demand TLS is not enabled: a site for it needs tls { on_demand }"
	case allowingDomain != domain:
		return "domain " + allowingDomain.Namespace + "/" + allowingDomain.Name + " takes precedence for this name"
	}
	return ""
}

// syncIssuance updates this node's issuance record for name with what other nodes have stored, and returns it. stored
// is the name's certificate in storage, or nil. Failures are loaded only if a domain has allowed the name.
func (k *Keeper) syncIssuance(
	ctx context.Context, storage certmagic.Storage, name string, stored *x509.Certificate, allowed bool,
) domaintls.Record {
	record, _ := k.issuances.Get(name)
	if stored != nil && !record.FailedAt.IsZero() {
		k.issuances.RecordCertificate(name, stored) // maybe another node has succeeded
	} else if stored == nil && allowed {
		k.loadFailures(ctx, storage, name)
	}

	record, _ = k.issuances.Get(name)
	return record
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
		for d := range k.Domains() {
			if d.CustomCert == nil || !resource.ExpiresSoon(d.CustomCert, now) || !selected(d.Key.Namespace) {
				continue
			}
			if !yield(expiringCertificate(d.Key, "own", d.CustomCert)) {
				return
			}
		}

		k.refreshIssuances()
		for name, record := range k.issuances.All() {
			if record.Leaf == nil || !isRenewalOverdue(record.Leaf, now) {
				continue
			}
			allowingDomain, err := k.Allow(name)
			if err != nil || !selected(allowingDomain.Namespace) {
				continue
			}
			if !yield(expiringCertificate(allowingDomain, "issued", record.Leaf)) {
				return
			}
		}
	}
}

// expiringCertificate describes a certificate of domain for [Keeper.Expiring]. source is "own" or "issued".
func expiringCertificate(domain resource.Key, source string, cert *x509.Certificate) traffic.Certificate {
	names := describeCertificate(cert).Names
	return traffic.Certificate{
		Namespace: domain.Namespace,
		Domain:    domain.Name,
		Names:     names[:min(len(names), maxListedNames)],
		Source:    source,
		NotAfter:  cert.NotAfter.UTC(),
	}
}

// isRenewalOverdue reports whether a certificate is more than halfway through its renewal window. The window is the
// last third of the certificate's lifetime.
func isRenewalOverdue(cert *x509.Certificate, now time.Time) bool {
	return cert.NotAfter.Sub(now) < cert.NotAfter.Sub(cert.NotBefore)/6
}
