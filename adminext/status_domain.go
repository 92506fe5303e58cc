package adminext

import (
	"net/http"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/auth/clientcert"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// DomainStatus describes the certificates of a domain, as seen by this node.
type DomainStatus struct {
	// TLS is the domain's "tls" setting: "auto", "each" or "off".
	TLS string `json:"tls"`
	// Certificate is the domain's own certificate, or null.
	Certificate *CertificateStatus `json:"certificate"`
	// Names lists the domain's exact names. It also lists the names that match one of its wildcards and have a known
	// certificate.
	Names []NameStatus `json:"names"`
	// More is the number of names that were omitted from Names.
	More int `json:"more,omitempty"`
	// ClientCAs describes the certificates in clientCA, and ClientCRLs the lists in clientCRL.
	ClientCAs  []clientcert.CA  `json:"clientCAs,omitempty"`
	ClientCRLs []clientcert.CRL `json:"clientCRLs,omitempty"`
	// Refusals lists the latest handshakes that any node has refused because of them, the newest first.
	Refusals []clientcert.Refusal `json:"refusals,omitempty"`
	// MissingNodes names the nodes that did not send their refusals.
	MissingNodes []string `json:"missingNodes,omitempty"`
	// Warnings lists problems that need attention.
	Warnings []string `json:"warnings"`
	// Findings are the same warnings, with their rules.
	Findings lint.Findings `json:"findings,omitempty"`
}

// CertificateStatus describes a certificate.
type CertificateStatus struct {
	// Names lists the names that the certificate covers.
	Names []string `json:"names"`
	// Issuer is the certificate's issuer.
	Issuer string `json:"issuer"`
	// Serial is the serial number, in hexadecimal.
	Serial string `json:"serial"`
	// NotBefore and NotAfter bound the validity period.
	NotBefore time.Time `json:"notBefore"`
	NotAfter  time.Time `json:"notAfter"`
}

// NameStatus describes the certificate for one host name, as seen by this node.
type NameStatus struct {
	// Name is the host name.
	Name string `json:"name"`
	// Source is "own" for a domain's custom certificate, "issued" for a certificate from an issuer, or "none".
	Source string `json:"source"`
	// Domain identifies the domain that provides the certificate. It is set only if Source is "own".
	Domain string `json:"domain,omitempty"`
	// Issuer, Serial, NotBefore and NotAfter are copied from the certificate.
	Issuer    string     `json:"issuer,omitempty"`
	Serial    string     `json:"serial,omitempty"`
	NotBefore *time.Time `json:"notBefore,omitempty"`
	NotAfter  *time.Time `json:"notAfter,omitempty"`
	// Storage is the directory of an issued certificate in Caddy's storage.
	Storage string `json:"storage,omitempty"`
	// Reason explains why no certificate is obtained for the name, for example because another domain takes
	// precedence. If Source is "own", it explains why clients do not get that certificate.
	Reason string `json:"reason,omitempty"`
	// Error is the issuer's message for the last failed attempt to obtain or renew a certificate, or says why the
	// stored one cannot be used. ErrorType is its ACME problem type, and ErrorTime its time.
	Error     string     `json:"error,omitempty"`
	ErrorType string     `json:"errorType,omitempty"`
	ErrorTime *time.Time `json:"errorTime,omitempty"`
	// Obtaining is when this node started its current attempt.
	Obtaining *time.Time `json:"obtaining,omitempty"`
	// NextTry is the earliest time for another order. Renewals do not wait for it.
	NextTry *time.Time `json:"nextTry,omitempty"`
	// Lock is the ID of the node that is obtaining the certificate, if DGate's storage is used.
	Lock string `json:"lock,omitempty"`
}

var domainStatusMethods = methods{http.MethodGet: {run: getDomainStatus, requiredPermission: permReadAll}}

func getDomainStatus(c *call) (*reply, error) {
	key := c.kind.KeyOf(c.pathParams[:len(c.pathParams)-1]...) // without the segment "status"
	if _, err := c.readRecord(key); err != nil {
		return nil, err
	}
	return okReply(c.app.DomainStatus(c.r.Context(), key))
}
