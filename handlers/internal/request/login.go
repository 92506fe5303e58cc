package request

import (
	"hash/maphash"
	"net/http"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/auth/clientcert"
)

// Login is a value that changes whenever a handler identifies the user of a request.
type Login struct {
	verified uint64 // a hash of the handlers that have authenticated the request
	subject  string // Caddy's own authentication changes only this
}

// LoginOf returns the current Login of a request.
func LoginOf(r *http.Request) Login {
	return Login{verified: StateOf(r).verifiedHash, subject: IdentityOf(r).Subject}
}

// correctCertificateNames replaces Caddy's placeholders for the subject and issuer of the client's certificate, where
// they would give two users the same name.
func correctCertificateNames(r *http.Request, repl *caddy.Replacer) {
	if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
		return
	}

	cert := r.TLS.PeerCertificates[0]
	if clientcert.LosesAttribute(cert.Subject) {
		repl.Set("http.request.tls.client.subject", clientcert.NameOf(cert.Subject, cert.RawSubject))
	}
	if clientcert.LosesAttribute(cert.Issuer) {
		repl.Set("http.request.tls.client.issuer", clientcert.NameOf(cert.Issuer, cert.RawIssuer))
	}
}

// CertificateHash returns a keyed hash of the client's certificate, or 0 if it has none. The hash also depends
// on whether the domain has verified the certificate.
func CertificateHash(r *http.Request) uint64 {
	if r.TLS == nil {
		return 0
	}
	if client := clientcert.FromContext(r.Context()); client != nil {
		return maphash.String(identitySeed, client.Fingerprint) | 1
	}
	if len(r.TLS.PeerCertificates) == 0 {
		return 0
	}
	return maphash.Bytes(identitySeed, r.TLS.PeerCertificates[0].Raw) | 1
}
