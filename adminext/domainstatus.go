package adminext

import (
	"net/http"
	"time"
)

// DomainStatus is what this node knows of the certificates of a domain.
type DomainStatus struct {
	// TLS is the field tls of the domain: auto, each or off.
	TLS string `json:"tls"`
	// Certificate is the domain's own certificate, or null.
	Certificate *CertificateStatus `json:"certificate"`
	// Names lists the domain's names, and names under its wildcards that have a known certificate.
	Names []NameStatus `json:"names"`
	// More is how many names there are beyond those in Names.
	More int `json:"more,omitempty"`
	// Warnings lists problems that need attention.
	Warnings []string `json:"warnings"`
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

// NameStatus is what this node knows of the certificate of one name.
type NameStatus struct {
	// Name is the host name.
	Name string `json:"name"`
	// Source says where its certificate comes from: own (a domain), issued, or none.
	Source string `json:"source"`
	// Domain has the certificate, if its source is own.
	Domain string `json:"domain,omitempty"`
	// Issuer, Serial, NotBefore and NotAfter are those of the certificate.
	Issuer    string     `json:"issuer,omitempty"`
	Serial    string     `json:"serial,omitempty"`
	NotBefore *time.Time `json:"notBefore,omitempty"`
	NotAfter  *time.Time `json:"notAfter,omitempty"`
	// Storage is the directory of an issued certificate in Caddy's storage.
	Storage string `json:"storage,omitempty"`
	// Reason is why no certificate is obtained: another domain takes precedence, or this one does not allow it.
	Reason string `json:"reason,omitempty"`
	// Error is the issuer's message for the last failed attempt to obtain a certificate. ErrorType is its ACME
	// problem type, and ErrorTime its time.
	Error     string     `json:"error,omitempty"`
	ErrorType string     `json:"errorType,omitempty"`
	ErrorTime *time.Time `json:"errorTime,omitempty"`
	// Obtaining is when this node started its current attempt.
	Obtaining *time.Time `json:"obtaining,omitempty"`
	// NextTry is the time of the next attempt. If it is unset, the next client triggers one.
	NextTry *time.Time `json:"nextTry,omitempty"`
	// Lock is the ID of the node that is obtaining the certificate, if DGate's storage is used.
	Lock string `json:"lock,omitempty"`
}

var domainStatus = methods{http.MethodGet: {run: getDomainStatus, need: readsAll}}

func getDomainStatus(c *call) (*reply, error) {
	key := c.kind.KeyOf(c.key[:len(c.key)-1]...)
	if _, err := c.read(key); err != nil {
		return nil, err
	}
	return okReply(c.app.DomainStatus(c.r.Context(), key))
}
