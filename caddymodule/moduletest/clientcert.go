package moduletest

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/url"

	"github.com/dgate-io/caddy-dgate/internal/auth/clientcert"
)

// clientCertificateHeader carries the option clientCertificate of gw.fetch from gateway.js, encoded like a query.
const clientCertificateHeader = "Dgate-Test-Client-Certificate"

// withClientCertificate makes the certificate that a test has described for r, if any, count as verified.
func withClientCertificate(r *http.Request) *http.Request {
	encoded := r.Header.Get(clientCertificateHeader)
	fields, err := url.ParseQuery(encoded)
	if encoded == "" || err != nil {
		return r
	}
	r.Header.Del(clientCertificateHeader)

	client := &clientcert.Client{
		Subject:     fields.Get("subject"),
		SANs:        append([]string{}, fields["san"]...), // modules get an array even if there are none
		Fingerprint: fmt.Sprintf("%x", sha256.Sum256([]byte(encoded))),
	}
	return r.WithContext(clientcert.Assume(r.Context(), client))
}
