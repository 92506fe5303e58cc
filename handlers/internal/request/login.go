package request

import (
	"hash/maphash"
	"net/http"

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
