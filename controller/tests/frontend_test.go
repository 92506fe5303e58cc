package tests

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/translate"
)

// clientCA creates a ConfigMap with copies of a self-signed certificate, and returns that for a client.
func (f *fixture) clientCA(key string, copies int) []tls.Certificate {
	f.certificate(key)
	data := f.objects[refOf("Secret", key)].(*corev1.Secret).Data
	f.put("ConfigMap", key, fmt.Sprintf("data: {ca.crt: %q}", strings.Repeat(string(data["tls.crt"]), copies)))

	pair, err := tls.X509KeyPair(data["tls.crt"], data["tls.key"])
	f.check(err)
	return []tls.Certificate{pair}
}

func (f *fixture) wantFailedHandshake(line string) {
	f.Helper()
	if got, resp := f.send(line); resp != nil {
		f.Errorf("%s: got %q, want a failed handshake", line, got)
	}
}

func (f *fixture) wantReason(conditions []translate.Condition, conditionType, reason string) {
	f.Helper()
	isWanted := func(c translate.Condition) bool { return c.Type == conditionType && c.Reason == reason }
	if !slices.ContainsFunc(conditions, isWanted) {
		f.Errorf("got the conditions %+v, want %s with the reason %s", conditions, conditionType, reason)
	}
}

func TestGatewayVerifiesClientCertificates(t *testing.T) {
	const onDefault, onOwnPort = "GET https://shop.test/", "GET https://shop.test:8443/"
	f := start(t)
	f.certificate("edge/server", "shop.test")
	first, second := f.clientCA("edge/first", 1), f.clientCA("web/second", 1)
	f.clientCA("edge/huge", 500)
	f.route("shop/r", to("a"))

	// configure sets the validation of the port 8443, whose listener is the first.
	configure := func(mode, ref string) *translate.Status {
		gateway := f.gateway("edge/main", "listeners: ["+tlsListener("own", 8443, "shop.test", "name: server")+
			httpsListener+", "+httpListener+", "+tlsListener("named", 443, "shop.test", "name: server")+"], "+
			"tls: {frontend: {default: {validation: {caCertificateRefs: [{kind: ConfigMap, name: first}]}}, "+
			"perPort: [{port: 8443, tls: {validation: {mode: "+mode+", caCertificateRefs: [{"+ref+"}]}}}]}}")
		f.sync()
		return f.out.Statuses[gateway]
	}

	const foreignCA = "kind: ConfigMap, namespace: web, name: second"
	f.clientCertificates = first
	for ref, reason := range map[string]string{
		"kind: ConfigMap, name: absent": "InvalidCACertificateRef",
		"kind: Service, name: first":    "InvalidCACertificateKind",
		foreignCA:                       "RefNotPermitted",
	} {
		conditions := configure("AllowValidOnly", ref).Listeners[0].Conditions
		f.wantReason(conditions, "ResolvedRefs", reason)
		f.wantReason(conditions, "Accepted", "NoValidCACertificate")
		f.wantFailedHandshake(onOwnPort)
		f.want(onDefault, "shop/a")
	}

	f.put("ReferenceGrant", "web/ca", `spec: {to: [{kind: ConfigMap}],
  from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: edge}]}`)
	configure("AllowValidOnly", foreignCA)
	f.wantFailedHandshake(onOwnPort)
	f.clientCertificates = second
	f.want(onOwnPort, "shop/a")
	f.wantFailedHandshake(onDefault)

	f.clientCertificates = nil
	f.wantFailedHandshake(onDefault)
	f.want("/", "shop/a")

	status := configure("AllowInsecureFallback", foreignCA)
	f.wantReason(status.Conditions, "InsecureFrontendValidationMode", "ConfigurationChanged")
	f.want(onOwnPort, "shop/a")
	f.clientCertificates = first
	f.want(onOwnPort, "shop/a")

	// A bundle that DGate rejects closes only its own port.
	status = configure("AllowValidOnly", "kind: ConfigMap, name: huge")
	f.wantReason(status.Listeners[0].Conditions, "Accepted", "UnsupportedValue")
	f.wantFailedHandshake(onOwnPort)
	f.want(onDefault, "shop/a")
}
