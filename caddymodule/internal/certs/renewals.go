package certs

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"time"

	"github.com/caddyserver/certmagic"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/certs/internal/domaintls"
)

// One node renews a certificate, but the status on every node must show if that fails. So the failure is stored, like
// that of a first order. It has a key of its own, because it must start no backoff on other nodes. The first order from
// a new issuer counts as a renewal here.

// renewalFailure is the stored record of a failed renewal. [Keeper.pruneFailures] deletes it like any [failure].
type renewalFailure struct {
	failure
	// Serial identifies the certificate that was stored at the time, or is "" if the issuers had none. The failure is
	// over once another one is stored.
	Serial string `json:"serial"`
}

func renewalFailureKey(name string) string {
	return failuresPrefix + "/" + certmagic.StorageKeys.Safe(name) + ".renewal"
}

// storeRenewalFailure shares the failure to replace stored, the certificate of name.
func (c *Config) storeRenewalFailure(
	ctx context.Context, name string, stored storedCertificate, record domaintls.Record,
) error {
	data, err := json.Marshal(renewalFailure{failure: failureOf(record), Serial: stored.serial()})
	if err != nil {
		return err
	}
	return c.ctx.Storage().Store(ctx, renewalFailureKey(name), data)
}

// loadRenewalFailure returns the last failure of any node to replace stored, the certificate of name. ok is false if
// there is none.
func (c *Config) loadRenewalFailure(ctx context.Context, name string, stored storedCertificate) (f failure, ok bool) {
	data, err := c.ctx.Storage().Load(ctx, renewalFailureKey(name))
	if err != nil {
		return f, false
	}

	var renewal renewalFailure
	if err := json.Unmarshal(data, &renewal); err != nil {
		return f, false
	}

	issuers := c.issuerKeysFor(name)
	issuersChanged := renewal.Issuers != "" && issuers != "" && renewal.Issuers != issuers
	return renewal.failure, renewal.Serial == stored.serial() && !issuersChanged
}

// isRenewalDue reports whether a certificate is in its renewal window, which is the last third of its lifetime.
func isRenewalDue(cert *x509.Certificate, now time.Time) bool {
	return cert.NotAfter.Sub(now) < cert.NotAfter.Sub(cert.NotBefore)/3
}

// isRenewalOverdue reports whether a certificate is more than halfway through its renewal window.
func isRenewalOverdue(cert *x509.Certificate, now time.Time) bool {
	return cert.NotAfter.Sub(now) < cert.NotAfter.Sub(cert.NotBefore)/6
}
