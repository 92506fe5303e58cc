// Package clientcert verifies client certificates against the CAs and revocation lists of a domain, and records
// the refusals.
//
// The result travels in the request's context. It must never be put into the connection's VerifiedChains, because the
// admin API takes those for proof of an administrator.
package clientcert

import (
	"context"
	"crypto/x509"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Client describes a verified certificate. Its JSON is what modules see as request.tls.client.
type Client struct {
	Subject     string   `json:"subject"`
	SubjectDN   string   `json:"subjectDN"`
	Issuer      string   `json:"issuer"`
	SANs        []string `json:"sans"`
	Fingerprint string   `json:"fingerprint"`
	Serial      string   `json:"serial"`
}

// Describe returns the client of a certificate that has been verified.
func Describe(cert *x509.Certificate) *Client {
	c := &Client{
		Subject:     cert.Subject.String(),
		SubjectDN:   resource.DistinguishedName(cert.RawSubject),
		Issuer:      cert.Issuer.String(),
		SANs:        []string{},
		Fingerprint: fingerprintOf(cert.Raw),
		Serial:      cert.SerialNumber.Text(16),
	}

	c.SANs = append(c.SANs, cert.DNSNames...)
	c.SANs = append(c.SANs, cert.EmailAddresses...)
	for _, ip := range cert.IPAddresses {
		c.SANs = append(c.SANs, ip.String())
	}
	for _, uri := range cert.URIs {
		c.SANs = append(c.SANs, uri.String())
	}
	return c
}

type (
	verifiedKey struct{}
	assumedKey  struct{}
)

// NewContext returns the context for a request whose domain has verified client.
func NewContext(ctx context.Context, client *Client) context.Context {
	return context.WithValue(ctx, verifiedKey{}, client)
}

// FromContext returns the client of [NewContext], or nil.
func FromContext(ctx context.Context) *Client {
	client, _ := ctx.Value(verifiedKey{}).(*Client)
	return client
}

// Assume returns the context for a simulated request, as of a module test, whose client every domain accepts.
func Assume(ctx context.Context, client *Client) context.Context {
	return context.WithValue(ctx, assumedKey{}, client)
}

// Assumed returns the client of [Assume], or nil.
func Assumed(ctx context.Context) *Client {
	client, _ := ctx.Value(assumedKey{}).(*Client)
	return client
}
