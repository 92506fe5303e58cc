package check

import (
	"fmt"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// checkCertificateDates rejects a domain whose chain has an expired certificate. If that certificate is stored already,
// it only warns, because storing the same resource again must not fail just because time has passed. It also warns of a
// certificate that is not valid yet or expires soon.
func (c *checker) checkCertificateDates() {
	for _, ch := range c.changes {
		d, ok := ch.Object.(*resource.Domain)
		if !ok || d.Cert == "" {
			continue
		}

		chain, err := d.Chain()
		if err != nil {
			continue // reported by validation
		}

		expiryProblem := ""
		for i, cert := range chain {
			if !c.now.After(cert.NotAfter) {
				continue
			}
			which := "" // the first certificate is the domain's own
			if i > 0 {
				which = fmt.Sprintf("certificate %d of the chain, of %s, ", i+1, cert.Subject.CommonName)
			}
			expiryProblem = which + "expired at " + cert.NotAfter.UTC().Format(time.RFC3339)
			break
		}
		if expiryProblem == "" {
			const parentField, messagePrefix = "", "its certificate "
			leafFindings := lint.CertificateFindings(chain[0], c.now)
			c.warn(leafFindings.UnderField(parentField, messagePrefix).AttributedTo(d.Key())...)
			continue
		}

		stored, _, err := state.Load[*resource.Domain](c.db, d.Key())
		switch {
		case err != nil:
			c.errs = append(c.errs, err)
		case stored != nil && stored.Cert == d.Cert:
			c.warn(lint.CertificateDates.At(
				d.Key(), "cert",
				"domain %s: its certificate %s", d.Name, expiryProblem,
			))
		default:
			fieldErr := &resource.FieldError{Field: "cert", Problem: expiryProblem}
			if len(c.changes) > 1 {
				fieldErr = fieldErr.WithResource(d.Key())
			}
			c.errs = append(c.errs, fieldErr)
		}
	}
}
