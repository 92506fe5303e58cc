package hook

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// tlsView is the JSON form of request.tls.
type tlsView struct {
	Version string      `json:"version"`
	Cipher  string      `json:"cipher"`
	SNI     string      `json:"sni"`
	Proto   string      `json:"proto"`
	Client  *clientView `json:"client"`
}

// clientView describes a verified client certificate.
type clientView struct {
	Subject     string   `json:"subject"`
	Issuer      string   `json:"issuer"`
	SANs        []string `json:"sans"`
	Fingerprint string   `json:"fingerprint"`
	Serial      string   `json:"serial"`
}

// tls returns the value of request.tls, which is undefined without TLS.
func (f *frame) tls() goja.Value {
	state := f.scope.r.TLS
	if state == nil {
		return goja.Undefined()
	}
	data, err := json.Marshal(viewTLS(state))
	f.vm.Must(err)
	return native.ParseJSON(f.vm, data)
}

// viewTLS builds request.tls from the connection state. It omits an unverified client certificate, which anyone can
// forge.
func viewTLS(state *tls.ConnectionState) *tlsView {
	v := &tlsView{
		// Spell the version as Caddy's configuration and placeholders do: "tls1.3".
		Version: strings.ToLower(strings.ReplaceAll(tls.VersionName(state.Version), " ", "")),
		Cipher:  tls.CipherSuiteName(state.CipherSuite),
		SNI:     state.ServerName,
		Proto:   state.NegotiatedProtocol,
	}
	if len(state.VerifiedChains) > 0 && len(state.VerifiedChains[0]) > 0 {
		v.Client = viewClient(state.VerifiedChains[0][0])
	}
	return v
}

func viewClient(cert *x509.Certificate) *clientView {
	fingerprint := sha256.Sum256(cert.Raw)
	v := &clientView{
		Subject:     cert.Subject.String(),
		Issuer:      cert.Issuer.String(),
		SANs:        []string{},
		Fingerprint: hex.EncodeToString(fingerprint[:]),
		Serial:      cert.SerialNumber.Text(16),
	}

	v.SANs = append(v.SANs, cert.DNSNames...)
	v.SANs = append(v.SANs, cert.EmailAddresses...)
	for _, ip := range cert.IPAddresses {
		v.SANs = append(v.SANs, ip.String())
	}
	for _, uri := range cert.URIs {
		v.SANs = append(v.SANs, uri.String())
	}
	return v
}
