// Package clientcert verifies client certificates against the CAs and revocation lists of a domain, and records
// the refusals.
//
// The result travels in the request's context. It must never be put into the connection's VerifiedChains, because the
// admin API takes those for proof of an administrator.
package clientcert

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"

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
		Subject:     NameOf(cert.Subject, cert.RawSubject),
		SubjectDN:   resource.DistinguishedName(cert.RawSubject),
		Issuer:      NameOf(cert.Issuer, cert.RawIssuer),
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

// NameOf formats the subject or issuer of a certificate, whose DER is raw. Upstreams store the result as a user's ID,
// so it has Caddy's form wherever that keeps all attributes.
func NameOf(name pkix.Name, raw []byte) string {
	if LosesAttribute(name) {
		return resource.DistinguishedName(raw)
	}
	return name.String()
}

// LosesAttribute reports whether name.String() omits an attribute. It keeps only one CN and one serialNumber, so
// CN=kim,CN=Users and CN=kim,CN=Guests look the same.
func LosesAttribute(name pkix.Name) bool {
	var commonNames, serialNumbers int
	for _, attribute := range name.Names {
		switch {
		case attribute.Type.Equal(asn1.ObjectIdentifier{2, 5, 4, 3}):
			commonNames++
		case attribute.Type.Equal(asn1.ObjectIdentifier{2, 5, 4, 5}):
			serialNumbers++
		}
	}
	return commonNames > 1 || serialNumbers > 1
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
