package lint

import (
	"crypto/x509"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// These rules are about which namespace a host leads to, and about certificates.
var (
	HostSyntax = define("host-syntax",
		"A host pattern matches no host, for example because it has a port, or `*` in the middle.",
		"Write a host without its port, `*.example.com`, or a regular expression between slashes.")
	HostInOtherNamespace = define("host-in-other-namespace",
		"Requests for a host go to another namespace, or to none, so this route or certificate is not used for them.",
		"Add a domain for the host to this namespace, or raise the `priority` of its domain.")
	HostTaken = define("host-taken",
		"A change to the domains sends a host's requests to another namespace, so a route that lists the host no "+
			"longer gets them.",
		"Give the domain other hosts. To hand the host over, remove it from the route, or delete the route.")
	FirstDomain = define("first-domain",
		"A namespace without domains serves all hosts. Once it has a domain, hosts that do not match get 404.",
		"List all its hosts, or add a domain with the pattern `*` and a lower `priority`.")
	CertificateDates = define("certificate-dates",
		"The certificate of a domain has expired, expires soon or is not valid yet. Clients reject it outside its "+
			"validity period.",
		"Store a current certificate, or remove `cert` and `key` so that Caddy obtains one. An issued certificate is "+
			"renewed at a handshake; if that fails, `domain status` shows the error.")
	NoCertificate = define("no-certificate",
		"No certificate is obtained or served for a host of the domain.",
		"Write wildcards as `*.example.com`. For a host with an underscore, store a certificate, or set `tls: off`. "+
			"If a stored certificate cannot be loaded, store it again with its key. To serve it, the site needs "+
			"`tls { get_certificate dgate }`, and no other certificate for the host.")
	MissingOnDemand = define("missing-on-demand",
		"An HTTPS site with `dgate` accepts a host of the domain, but has no certificate for it and cannot obtain "+
			"one, so handshakes fail. Only a running server reports this.",
		"Add `tls { on_demand }` to the site, and `on_demand_tls { permission dgate }` to the global options. "+
			"If the domain needs no certificate, set `tls: off`.")
	ClientCertificatesOff = define("client-certificates-off",
		"A domain has `clientCA`, but no site asks clients for a certificate. With `clientAuth: required`, all "+
			"clients are rejected. Only a running server reports this.",
		"Write `dgate { client_certificates }` in the HTTPS site, on every node that serves the domain.")
	ClientCertificateRemoved = define("client-certificate-removed",
		"A host admits more clients, because its domain loses `clientCA`, gets a weaker `clientAuth`, is deleted, "+
			"or loses the host to another domain.",
		"Keep `clientCA` and `clientAuth` on the domain that serves the host. If the change is intended, ignore this "+
			"warning once.")
	ClientCAExpiring = define("client-ca-expiring",
		"A CA in `clientCA` has expired or expires soon. After that date, its clients are refused. The status of a "+
			"domain reports this, and so does a change that leaves a domain with only expired CAs.",
		"Add the CA's successor, and remove the old CA once all clients have new certificates.")
	RevocationUndone = define("revocation-undone",
		"A CA stays in `clientCA`, but its list in `clientCRL` is removed, or replaced with an older one. "+
			"That includes a base list or a partition, unless a newer complete list replaces it. "+
			"Certificates that were revoked may be admitted again.",
		"Store the CA's current list. After a revert, rollback or restore, store it again.")
	ClientCertificateBypass = define("client-certificate-bypass",
		"One domain requires client certificates, but another leads to the same routes without them.",
		"Give the domain that requires certificates its own namespace, or list `hosts` on each route.")
)

// DomainFindings reports the patterns of a domain that will not work as intended. takenBy names another namespace that
// gets the requests for a host, or returns "".
func DomainFindings(d *resource.Domain, takenBy func(host string) string) Findings {
	var findings Findings
	storedCert := d.ParseLeafCertificate()
	for i, text := range d.Patterns {
		pattern, err := resource.ParseHostPattern(text)
		if err != nil {
			continue // validation reports it
		}

		field := itemPath("patterns", i)
		isExact := pattern.Form == resource.HostExact
		switch {
		case pattern.NoMatchReason() != "":
			findings.Add(HostSyntax, field, "pattern %s %s", text, pattern.NoMatchReason())
		case isExact && storedCert != nil && storedCert.VerifyHostname(pattern.Text) == nil:
			otherNamespace := takenBy(pattern.Text)
			findings.addIf(otherNamespace != "", HostInOtherNamespace, field,
				"its certificate is not served for %s, because requests for it are routed in the namespace %s", text,
				otherNamespace)
		case isExact && d.TLS != resource.TLSOff && strings.Contains(pattern.Text, "_"):
			findings.Add(NoCertificate, field, "no certificate is obtained for %s, because of the underscore", text)
		case pattern.Form == resource.HostSuffix && d.TLS == resource.TLSEach && pattern.Text[0] != '.':
			// With tls: each, a certificate is obtained for each matching host, but only if a dot follows the star.
			findings.Add(NoCertificate, field,
				"no certificates are obtained under %s, which also matches unrelated hosts; did you mean *.%s?",
				text, pattern.Text)
		}
	}
	return findings.AttributedTo(d.Key())
}

// CertificateFindings reports a certificate that is not valid now, or will soon expire. Each message continues a
// sentence about the certificate.
func CertificateFindings(cert *x509.Certificate, now time.Time) (f Findings) {
	expiry := cert.NotAfter.UTC().Format(time.RFC3339)
	switch {
	case now.After(cert.NotAfter):
		f.Add(CertificateDates, "cert", "expired at %s", expiry)
	case now.Before(cert.NotBefore):
		f.Add(CertificateDates, "cert", "is not valid before %s", cert.NotBefore.UTC().Format(time.RFC3339))
	case resource.ExpiresSoon(cert, now):
		f.Add(CertificateDates, "cert", "expires in %d days, at %s", int(cert.NotAfter.Sub(now)/(24*time.Hour)), expiry)
	}
	return f
}
