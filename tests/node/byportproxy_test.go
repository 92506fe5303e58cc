package node

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

func TestByPortBehindProxyProtocol(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	const (
		servers = "servers {\nprotocols %s\nlistener_wrappers {\nproxy_protocol {\nallow 127.0.0.1/32\n}\n%s\ntls\n}\n}\n"
		plain   = "http://:{$SITE_PORT}, http://:{$SECOND_PORT} {\ndgate {\nby_port\n}\n}\n"
	)

	// Caddy wraps the connection differently in each case.
	for name, tc := range map[string]struct {
		scheme, sites, protocols, wrapper string
		speak                             func(*http.Protocols, bool)
	}{
		"h1":     {"http", plain, "h1", "", (*http.Protocols).SetHTTP1},
		"h2c":    {"http", plain, "h1 h2 h2c", "", (*http.Protocols).SetUnencryptedHTTP2},
		"h1 TLS": {"https", portSites, "h1 h2", "", (*http.Protocols).SetHTTP1},
		"h2 TLS": {"https", portSites, "h1 h2", "http_redirect", (*http.Protocols).SetHTTP2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			options := fmt.Sprintf(servers, tc.protocols, tc.wrapper)
			h := &https{harness.New(t, harness.Replace(httpsOptions, "dgate {", options+"dgate {")+tc.sites), t}
			_, second, _ := net.SplitHostPort(h.Raft) // unused without a cluster
			h.Setenv("SECOND_PORT", second)
			if err := h.Start(); err != nil {
				t.Fatal(err)
			}

			ports := []string{h.Env()["SITE_PORT"], second}
			for _, port := range ports {
				roots := h.putPortNamespace(port)
				for _, claimed := range append([]string{"443"}, ports...) {
					transport := &http.Transport{
						DialContext: dialWithProxyHeader(claimed), Protocols: new(http.Protocols),
						TLSClientConfig: &tls.Config{ServerName: "same.test", RootCAs: roots},
					}

					tc.speak(transport.Protocols, true)
					req, _ := http.NewRequestWithContext(
						t.Context(),
						http.MethodGet,
						tc.scheme+"://127.0.0.1:"+port,
						nil,
					)

					res, err := transport.RoundTrip(req)
					if err != nil {
						t.Fatalf("port %s as %s: %v", port, claimed, err)
					}
					body, _ := io.ReadAll(res.Body)
					_ = res.Body.Close()
					transport.CloseIdleConnections()
					if !strings.Contains(string(body), `"namespace":"p`+port+`"`) {
						t.Errorf("port %s as %s: %s %s", port, claimed, res.Status, body)
					}
				}
			}
		})
	}
}

// putPortNamespace gives a port a namespace and a certificate, which it returns. The route needs that port, and the
// client address of [dialWithProxyHeader].
func (h *https) putPortNamespace(port string) *x509.CertPool {
	h.t.Helper()
	h.putEchoRoute("p" + port)
	h.put("route/p"+port+"/r", string(encodeJSON(fields{
		"paths": []string{"/*"}, "methods": []string{"GET"}, "modules": []string{"m"},
		"when": "{http.request.local.port} in [" + port + "] && {http.request.remote.host} == '192.0.2.1'",
	})))

	cert, key := resourcetest.Certificate(h.t, "same.test")
	const domain = `{"patterns": ["*"], "ports": [%s], "tls": "off", "cert": %q, "key": %q}`
	h.put("domain/p"+port+"/all", fmt.Sprintf(domain, port, cert, key))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(cert))
	return roots
}

// dialWithProxyHeader connects like a load balancer that listens on port.
func dialWithProxyHeader(port string) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err == nil {
			_, err = fmt.Fprintf(conn, "PROXY TCP4 192.0.2.1 192.0.2.2 50000 %s\r\n", port)
		}
		return conn, err
	}
}
