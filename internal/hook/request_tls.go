package hook

import (
	"crypto/tls"
	"encoding/json"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/auth/clientcert"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// tlsView is the JSON form of request.tls.
type tlsView struct {
	Version string             `json:"version"`
	Cipher  string             `json:"cipher"`
	SNI     string             `json:"sni"`
	Proto   string             `json:"proto"`
	Client  *clientcert.Client `json:"client"`
}

// tls returns the value of request.tls, which is undefined without TLS.
func (f *frame) tls() goja.Value {
	state := f.scope.r.TLS
	if state == nil {
		return goja.Undefined()
	}

	view := viewTLS(state)
	if client := clientcert.FromContext(f.scope.r.Context()); client != nil {
		view.Client = client
	}

	data, err := json.Marshal(view)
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
		v.Client = clientcert.Describe(state.VerifiedChains[0][0])
	}
	return v
}
