package moduletest

import (
	"cmp"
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
		SubjectDN:   cmp.Or(fields.Get("subjectDN"), fields.Get("subject")),
		Issuer:      fields.Get("issuer"),
		Serial:      fields.Get("serial"),
		SANs:        append([]string{}, fields["san"]...), // modules get an array even if there are none
		Fingerprint: cmp.Or(fields.Get("fingerprint"), fmt.Sprintf("%x", sha256.Sum256([]byte(encoded)))),
	}
	return r.WithContext(clientcert.Assume(r.Context(), client))
}
