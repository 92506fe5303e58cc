package certs

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"iter"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/caddyserver/certmagic"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/certs/internal/domaintls"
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

	names := c.statusNamesOf(ctx, domain)
	if len(names) > maxStatusNames {
		status.More = len(names) - maxStatusNames // the number of names left out
		names = names[:maxStatusNames]
	}

	var dateFindings lint.Findings
	for _, name := range names {
		nameStatus, findings := c.nameStatus(ctx, name, domain, now)
		status.Names = append(status.Names, nameStatus)
		dateFindings = append(dateFindings, findings...)
	}

	findings := slices.Concat(
		c.keeper.domainFindings(key, domain, now),
		c.unservedFindings(domain, c.customObstacle),
		dateFindings.LimitPerRule(),
	)
	for _, f := range findings {
		f.Resource = lint.Resource(key)
		status.Findings = append(status.Findings, f)
		status.Warnings = append(status.Warnings, f.Message)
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
// by names that match its wildcards and have an issuance record on this node or a stored certificate from a
// current issuer.
func (c *Config) statusNamesOf(ctx context.Context, d domaintls.Domain) []string {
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

	storage := c.ctx.Storage()
	for _, issuer := range issuersIn(ctx, storage) {
		certDirs, err := storage.List(ctx, certmagic.StorageKeys.CertsPrefix(issuer), false) // false: not recursive
		if err != nil {
			continue
		}
		for _, dir := range certDirs {
			name := path.Base(dir) // each directory is named after its host
			if !isUnderWildcard(name) {
				continue
			}
			if _, current := c.storageFor(ctx, name); slices.Contains(current, issuer) {
				wildcardNames = append(wildcardNames, name)
			}
		}
	}

	slices.Sort(wildcardNames)
	return append(exact, slices.Compact(wildcardNames)...)
}

// nameStatus describes which certificate a name of domain d is served with, or why it has none. The findings are about
// the dates of that certificate.
func (c *Config) nameStatus(
	ctx context.Context, name string, d domaintls.Domain, now time.Time,
) (adminext.NameStatus, lint.Findings) {
	customCert, provider := c.keeper.CertificateOn(d.Port, name)
	if customCert == nil {
		return c.issuedStatus(ctx, name, d, now)
	}

	status := adminext.NameStatus{
		Name:   name,
		Source: "own",
		Domain: provider.Namespace + "/" + provider.Name,
		Reason: c.customObstacle(d, name),
	}
	setCertificate(&status, customCert.Leaf)

	if provider == d.Key {
		return status, nil // domainFindings covers its dates
	}
	return status, expiredFindings(name, customCert.Leaf, now)
}

// issuedStatus is [Config.nameStatus] for a name without a custom certificate.
func (c *Config) issuedStatus(
	ctx context.Context, name string, d domaintls.Domain, now time.Time,
) (adminext.NameStatus, lint.Findings) {
	stored := c.loadStored(ctx, name)
	status := adminext.NameStatus{
		Name:    name,
		Source:  "none",
		Storage: stored.dir,
		Lock:    c.lockHolder("issue_cert_" + name), // CertMagic's name for the issuance lock
	}

	allowingDomain, err := c.keeper.AllowOn(d.Port, name)
	if err != nil {
		status.Reason = err.Error()
		setIssuance(&status, c.syncIssuance(ctx, name, stored, false))
		return status, nil
	}

	status.Reason = c.issuanceObstacle(name, d.Key, allowingDomain)
	leaf := c.servedIssued(name, stored.leaf, now)
	if obstacle := c.siteObstacle(d, name); leaf != nil && obstacle != "" {
		status.Reason = obstacle
		leaf = nil
	}

	record := c.syncIssuance(ctx, name, stored, true)
	// The backoff after a failed issuance may apply to more names than this one.
	if backoff, inBackoff := c.keeper.backoffOf(name, allowingDomain, now); inBackoff && leaf == nil {
		record = backoff
	}
	setIssuance(&status, c.withStoredProblems(ctx, name, stored, record))
	if leaf == nil {
		return status, nil
	}

	status.Source = "issued"
	setCertificate(&status, leaf)
	if !leaf.Equal(stored.leaf) {
		status.Storage = c.findStorageDir(ctx, name, leaf)
	}
	return status, renewalFindings(name, leaf, stored.leaf, now)
}

// withStoredProblems returns this node's issuance record for name, with the problem that the storage shows instead, if
// there is one: a certificate that cannot be loaded, or a later failure of another node to renew it.
func (c *Config) withStoredProblems(
	ctx context.Context, name string, stored storedCertificate, record domaintls.Record,
) domaintls.Record {
	if stored.err != nil {
		return domaintls.Record{Problem: stored.err.Error()}
	}

	if renewal, ok := c.loadRenewalFailure(ctx, name, stored); ok && renewal.Failed.After(record.FailedAt) {
		record.Problem = renewal.Problem
		record.ProblemType = renewal.Type
		record.FailedAt = renewal.Failed
	}
	return record
}

// expiredFindings warns if the certificate for name has expired.
func expiredFindings(name string, leaf *x509.Certificate, now time.Time) (findings lint.Findings) {
	if now.After(leaf.NotAfter) {
		expiry := leaf.NotAfter.UTC().Format(time.RFC3339)
		findings.Add(lint.CertificateDates, "patterns", "the certificate for %s expired at %s", name, expiry)
	}
	return findings
}

// renewalFindings warns if the issued certificate that is served for name has expired, or if no node has renewed it in
// time. stored may be nil.
func renewalFindings(name string, served, stored *x509.Certificate, now time.Time) lint.Findings {
	findings := expiredFindings(name, served, now)
	if len(findings) == 0 && isRenewalOverdue(newest(served, stored), now) {
		findings.Add(
			lint.CertificateDates, "patterns", "the certificate for %s is overdue for renewal, and expires at %s",
			name, served.NotAfter.UTC().Format(time.RFC3339),
		)
	}
	return findings
}

// setIssuance copies the last failure and the current attempt of record to status.
func setIssuance(status *adminext.NameStatus, record domaintls.Record) {
	status.Error = record.Problem
	status.ErrorType = record.ProblemType
	status.ErrorTime = optionalTime(record.FailedAt)
	status.Obtaining = optionalTime(record.Obtaining) // when the current attempt began
	status.NextTry = optionalTime(record.RetryAt)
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
		return providedByCaddy
	case !c.isOnDemand(name):
		return "on-demand TLS is not enabled: a site for it needs tls { on_demand }"
	case allowingDomain != domain:
		return "domain " + allowingDomain.Namespace + "/" + allowingDomain.Name + " takes precedence for this name"
	}
	return ""
}

// syncIssuance updates this node's issuance record for name with what other nodes have stored, and returns it. Failures
// are loaded only if a domain has allowed the name.
func (c *Config) syncIssuance(
	ctx context.Context, name string, stored storedCertificate, allowed bool,
) domaintls.Record {
	k := c.keeper
	record, _ := k.issuances.Get(name)
	if stored.leaf != nil && !record.FailedAt.IsZero() {
		c.recordNewest(name, stored.leaf) // maybe another node has succeeded
	} else if stored.leaf == nil && allowed {
		k.loadFailures(ctx, c.ctx.Storage(), name)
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

	nodeID, _, _ := strings.CutLast(held.Session, "-") // the suffix distinguishes restarts of the node
	return nodeID
}

// maxListedNames bounds the names that are listed for one certificate.
const maxListedNames = 10

// Expiring yields the certificates in the selected namespaces that have expired or expire soon. It covers all custom
// certificates. An issued certificate is included only if this node has served it, and no node has renewed it in time.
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
