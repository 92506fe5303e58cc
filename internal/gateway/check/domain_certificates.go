package check

import (
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// checkCertificateDates checks the validity periods of the certificates of all changed domains.
func (c *checker) checkCertificateDates() {
	for _, ch := range c.changes {
		d, ok := ch.Object.(*resource.Domain)
		if !ok {
			continue
		}

		if d.Cert != "" {
			c.checkChainDates(d)
		}
		c.checkClientCADates(d)
	}
}

// checkClientCADates warns if all client CAs of a domain have expired. An expired one beside its successor is normal
// during a rotation.
func (c *checker) checkClientCADates(d *resource.Domain) {
	cas := d.ClientCAs()
	isUsable := func(ca *x509.Certificate) bool {
		// The zero time is that of the stand-in for a missing file, in development.
		return ca.NotAfter.IsZero() || time.Now().Before(ca.NotAfter)
	}
	if len(cas) > 0 && !slices.ContainsFunc(cas, isUsable) {
		c.warn(lint.ClientCAExpiring.At(
			d.Key(), "clientCA",
			"domain %s: every CA in clientCA has expired, so no certificate is valid: add a current CA", d.Name,
		))
	}
}

// checkChainDates rejects a domain whose chain has an expired certificate. If that certificate is stored already, it
// only warns, because storing the same resource again must not fail just because time has passed. It also warns of a
// certificate that is not valid yet or expires soon.
func (c *checker) checkChainDates(d *resource.Domain) {
	chain, err := d.Chain()
	if err != nil {
		return // reported by validation
	}

	expiry := describeExpiry(chain, c.now)
	if expiry == "" {
		const parentField, messagePrefix = "", "its certificate "
		leafFindings := lint.CertificateFindings(chain[0], c.now)
		c.warn(leafFindings.UnderField(parentField, messagePrefix).AttributedTo(d.Key())...)
		return
	}

	stored, _, err := state.Load[*resource.Domain](c.db, d.Key())
	switch {
	case err != nil:
		c.errs = append(c.errs, err)
	case stored != nil && stored.Cert == d.Cert:
		c.warn(lint.CertificateDates.At(d.Key(), "cert", "domain %s: its certificate %s", d.Name, expiry))
	default:
		// The domain is named even if it is the only change: a file can get this error without having been edited.
		c.errs = append(c.errs, &resource.FieldError{
			Field:    "cert",
			Problem:  expiry,
			Sentence: resource.PrefixWithKey(d.Key(), "cert "+expiry),
			Of:       d.Key(),
		})
	}
}

// describeExpiry says when the first expired certificate of a chain has expired, or returns "" if none has.
func describeExpiry(chain []*x509.Certificate, now time.Time) string {
	for i, cert := range chain {
		if !now.After(cert.NotAfter) {
			continue
		}
		which := "" // the first certificate is the domain's own
		if i > 0 {
			which = fmt.Sprintf("certificate %d of the chain, of %s, ", i+1, cert.Subject.CommonName)
		}
		return which + "expired at " + cert.NotAfter.UTC().Format(time.RFC3339)
	}
	return ""
}
