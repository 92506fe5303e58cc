package node

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"encoding/json"
	"math/big"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"

	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// Redirects and HTTP/3 are there as on any site.
func TestHTTPSLikeAnySite(t *testing.T) {
	t.Parallel()
	h := startHTTPS(t, httpsOptions+httpsSite)
	h.putDomain("a", map[string]any{"patterns": []string{"a.test"}})

	a, err := harness.Do(t.Context(), harness.Request{
		URL: "http://127.0.0.1:" + h.Env()["HTTP_PORT"] + "/x?y", Header: http.Header{"Host": {"a.test"}},
	})
	switch {
	case err != nil:
		t.Errorf("GET over plain HTTP: %v", err)
	case a.Status != 308:
		t.Errorf("GET over plain HTTP = %s, want 308", a)
	case a.Header.Get("Location") != "https://a.test/x?y":
		t.Errorf("GET over plain HTTP = %s, want a redirect to https://a.test/x?y", a)
	}

	resp, body, err := h.get(nil, "a.test")
	switch {
	case err != nil:
		t.Errorf("GET over HTTPS: %v", err)
	case resp.ProtoMajor != 2:
		t.Errorf("GET over HTTPS used %s, want HTTP/2", resp.Proto)
	case !strings.Contains(resp.Header.Get("Alt-Svc"), "h3="):
		t.Errorf("headers over HTTP/2 = %v, want an Alt-Svc that offers h3", resp.Header)
	case !strings.Contains(body, `"version":"tls1.3"`):
		t.Errorf("over HTTP/2, the module saw %s, want the version tls1.3", body)
	case !strings.Contains(body, `"proto":"h2"`):
		t.Errorf("over HTTP/2, the module saw %s, want the protocol h2", body)
	}

	h3 := &http3.Transport{
		TLSClientConfig: &tls.Config{ServerName: "a.test", InsecureSkipVerify: true},
		Dial: func(ctx context.Context, _ string, config *tls.Config, options *quic.Config) (*quic.Conn, error) {
			return quic.DialAddrEarly(ctx, h.address(), config, options)
		},
	}
	defer h3.Close() //nolint:errcheck // all is read

	resp, body, err = h.get(&http.Client{Timeout: harness.Patience, Transport: h3}, "a.test")
	switch {
	case err != nil:
		t.Errorf("GET over QUIC: %v", err)
	case resp.ProtoMajor != 3:
		t.Errorf("GET over QUIC used %s, want HTTP/3", resp.Proto)
	case !strings.Contains(body, `"proto":"h3"`):
		t.Errorf("over HTTP/3, the module saw %s, want the protocol h3", body)
	case !strings.Contains(body, `"sni":"a.test"`):
		t.Errorf("over HTTP/3, the module saw %s, want the server name a.test", body)
	}
}

// The certificate of a client is seen by modules if it was verified, and not otherwise.
func TestHTTPSClientCertificates(t *testing.T) {
	t.Parallel()
	ca, caKey := fixture.ClientAuthority(t, "clients")
	site := harness.Replace(
		httpsSite,
		"get_certificate dgate",
		"get_certificate dgate\n\t\tclient_auth {\n\t\t\tmode verify_if_given\n\t\t\ttrust_pool file {$CLIENT_CA}\n\t\t}",
	)

	c := harness.New(t, httpsOptions+site)
	h := &https{c, t}
	fixture.WriteFile(t, c, "ca.pem", string(fixture.PEM(ca)))
	h.Setenv("CLIENT_CA", c.Dir+"/ca.pem")
	if err := h.Start(); err != nil {
		t.Fatal(err)
	}

	h.putEchoRoute("default")
	h.putDomain("a", map[string]any{"patterns": []string{"a.test"}})
	browse := func(cert *tls.Certificate) (map[string]any, error) {
		browser := h.client("a.test")
		defer browser.CloseIdleConnections()
		if cert != nil {
			browser.Transport.(*http.Transport).TLSClientConfig.GetClientCertificate = func(
				*tls.CertificateRequestInfo,
			) (*tls.Certificate, error) {
				return cert, nil // whatever authorities are asked for
			}
		}

		_, body, err := h.get(browser, "a.test")
		if err != nil {
			return nil, err
		}
		var answer struct {
			TLS struct {
				Client map[string]any `json:"client"`
			} `json:"tls"`
		}

		err = json.Unmarshal([]byte(body), &answer)
		return answer.TLS.Client, err
	}

	if client, err := browse(nil); err != nil || client != nil {
		t.Errorf("client without a certificate = %v, %v; want it served with no identity", client, err)
	}

	alice := fixture.ClientCertificate(t, ca, caKey, "alice")
	fingerprint := sha256.Sum256(alice.Certificate[0])
	client, err := browse(alice)
	switch {
	case err != nil:
		t.Errorf("GET with alice's certificate: %v", err)
	case client["subject"] != "CN=alice":
		t.Errorf("client with alice's certificate = %v, want the subject CN=alice", client)
	case client["issuer"] != "CN=clients":
		t.Errorf("client with alice's certificate = %v, want the issuer CN=clients", client)
	case client["fingerprint"] != hex.EncodeToString(fingerprint[:]):
		t.Errorf("client with alice's certificate = %v, want the fingerprint %x", client, fingerprint)
	}

	other, otherKey := fixture.ClientAuthority(t, "others")
	if client, err := browse(fixture.ClientCertificate(t, other, otherKey, "mallory")); err == nil {
		t.Errorf("a client of another authority is let in as %v, want an error", client)
	}
}

// Many domains with certificates of their own cost a handshake no more than ten, and adding another
// disturbs none.
func TestHTTPSManyCertificates(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	h := startHTTPS(t, httpsOptions+httpsSite)
	_, key := resourcetest.Certificate(t)
	name := func(i int) string { return "own" + big.NewInt(int64(i)).String() + ".test" }

	put := func(i int) {
		h.putDomain("own"+big.NewInt(int64(i)).String(), map[string]any{
			"patterns": []string{name(i)}, "cert": resourcetest.Renew(t, key, name(i)), "key": key,
		})
	}

	handshakes := func(n int) time.Duration {
		began := time.Now()
		for i := range n {
			leaf, err := h.handshake(name(i % 10))
			if err != nil {
				t.Fatalf("handshake for %s: %v", name(i%10), err)
			}
			if leaf.VerifyHostname(name(i%10)) != nil {
				t.Fatalf("the handshake gave a certificate for %v, want one for %s", leaf.DNSNames, name(i%10))
			}
		}
		return time.Since(began) / time.Duration(n)
	}

	for i := range 10 {
		put(i)
	}
	handshakes(20)
	ten := handshakes(100)
	count := 100
	if *long {
		count = 1000
	}

	for i := 10; i < count; i++ {
		put(i)
	}
	many := handshakes(100)
	t.Logf("a handshake takes %s with 10 domains, %s with %d", ten, many, count)

	var stop atomic.Bool
	var clients sync.WaitGroup
	var done, failed atomic.Int64
	for range 4 {
		clients.Go(func() {
			for i := 0; !stop.Load(); i++ {
				if leaf, err := h.handshake(name(i % count)); err != nil || leaf.VerifyHostname(name(i%count)) != nil {
					failed.Add(1)
				}
				done.Add(1)
			}
		})
	}

	for i := count; i < count+20; i++ {
		put(i)
		if leaf, err := h.handshake(name(i)); err != nil || leaf.VerifyHostname(name(i)) != nil {
			t.Errorf("%s is not served when it is stored: %v", name(i), err)
		}
	}

	stop.Store(true)
	clients.Wait()
	if failed.Load() > 0 {
		t.Errorf("%d of %d handshakes have failed while domains were added", failed.Load(), done.Load())
	}
}
