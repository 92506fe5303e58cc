package http1_test

import (
	"bufio"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/web/http1"
)

// certificate is one for 127.0.0.1 and example.com, and what believes it. That of httptest has an RSA key, which takes
// most of the time of a handshake.
var certificate = sync.OnceValues(func() (tls.Certificate, *x509.CertPool) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err)
	}

	template := &x509.Certificate{
		DNSNames:    []string{"example.com"},
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotAfter:    time.Date(2100, time.January, 1, 0, 0, 0, 0, time.UTC),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		panic(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		panic(err)
	}

	roots := x509.NewCertPool()
	roots.AddCert(leaf)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, roots
})

// trustTestCertificate has a transport trust the certificate, and offer HTTP/2 as the one of Caddy does.
func trustTestCertificate(s *http.Transport) {
	_, roots := certificate()
	s.TLSClientConfig = &tls.Config{RootCAs: roots, NextProtos: []string{"h2", "http/1.1"}}
}

// secureUpstream is an upstream with TLS.
func secureUpstream(t testing.TB, serve func(net.Conn)) string {
	t.Helper()
	own, _ := certificate()
	url := upstream(t, func(c net.Conn) {
		tc := tls.Server(c, &tls.Config{Certificates: []tls.Certificate{own}, NextProtos: []string{"http/1.1"}})
		defer tc.Close()
		serve(tc)
	})
	return strings.Replace(url, "http:", "https:", 1)
}

// upstreams are those without and with TLS.
var upstreams = map[string]func(testing.TB, func(net.Conn)) string{"http": upstream, "https": secureUpstream}

// fixedTLSUpstream is an upstream with TLS that gives a fixed answer, and what dials it.
func fixedTLSUpstream(t testing.TB, answer string) (*script, func(context.Context, string, string) (net.Conn, error)) {
	conn := newScript(answer)
	url := secureUpstream(t, func(c net.Conn) {
		go func() {
			_, _ = io.Copy(conn, c)
			_ = conn.Close()
		}()
		_, _ = io.Copy(c, conn)
	})
	return conn, func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, strings.TrimPrefix(url, "https://"))
	}
}

// What goes wrong with TLS is told as net/http does, and an upstream that chooses HTTP/2 is left to others.
func TestTLS(t *testing.T) {
	own, roots := certificate()
	serve := func(config *tls.Config) func(net.Conn) {
		config.Certificates = []tls.Certificate{own}
		return func(c net.Conn) {
			tc := tls.Server(c, config)
			var got received
			for from := bufio.NewReader(tc); got.next(from); {
				_, _ = io.WriteString(tc, hi)
			}
		}
	}

	for name, tt := range map[string]struct {
		serve  func(net.Conn)
		client *tls.Config
	}{
		"a good certificate": {serve(&tls.Config{}), &tls.Config{RootCAs: roots}},
		"nobody vouches":     {serve(&tls.Config{}), &tls.Config{}},
		"nobody needs to":    {serve(&tls.Config{}), &tls.Config{InsecureSkipVerify: true}},
		"another name":       {serve(&tls.Config{}), &tls.Config{RootCAs: roots, ServerName: "other.test"}},
		"a name":             {serve(&tls.Config{}), &tls.Config{RootCAs: roots, ServerName: "example.com"}},
		"a client without a name": {
			serve(&tls.Config{ClientAuth: tls.RequireAnyClientCert, MaxVersion: tls.VersionTLS12}),
			&tls.Config{RootCAs: roots},
		},
		"no TLS":       {func(c net.Conn) { _, _ = io.WriteString(c, hi) }, &tls.Config{RootCAs: roots}},
		"no handshake": {func(c net.Conn) { _, _ = io.Copy(io.Discard, c) }, &tls.Config{RootCAs: roots}},
		"it hangs up":  {func(c net.Conn) { _, _ = c.Read(make([]byte, 1)) }, &tls.Config{RootCAs: roots}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url := strings.Replace(upstream(t, tt.serve), "http:", "https:", 1)
			tell := func(rt http.RoundTripper) string {
				res, err := rt.RoundTrip(request(t, "GET", url, ""))
				if err != nil {
					return err.Error()
				}
				defer res.Body.Close()
				return res.Status + " " + res.TLS.PeerCertificates[0].Subject.String()
			}

			s := settings((&net.Dialer{Timeout: time.Minute}).DialContext)
			s.TLSClientConfig = tt.client
			if name == "no handshake" {
				s.TLSHandshakeTimeout = 10 * time.Millisecond
			}
			defer s.CloseIdleConnections()

			own := http1.New(s, refused{t})
			defer own.Close()
			got, want := tell(own), tell(s)
			if client, _, ok := strings.Cut(want, "127.0.0.1:"); ok { // the rest is a port
				got, _, _ = strings.Cut(got, "127.0.0.1:")
				want = client
			}
			if got != want {
				t.Errorf("net/http says %s\nhttp1 says %s", want, got)
			}
		})
	}
}

// An upstream that chooses HTTP/2 is asked once, and left to others then.
func TestHTTP2IsLeftToOthers(t *testing.T) {
	srv := httptest.NewUnstartedServer(
		http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.Proto) }),
	)
	srv.EnableHTTP2 = true
	srv.StartTLS()
	defer srv.Close()

	others := srv.Client().Transport.(*http.Transport)
	defer others.CloseIdleConnections()
	dials := 0
	s := settings(func(ctx context.Context, network, addr string) (net.Conn, error) {
		dials++
		return new(net.Dialer).DialContext(ctx, network, addr)
	})

	s.TLSClientConfig = &tls.Config{RootCAs: others.TLSClientConfig.RootCAs, NextProtos: []string{"h2", "http/1.1"}}
	rt := http1.New(s, others)
	defer rt.Close()
	for range 3 {
		if got, err := fetchBody(rt, request(t, "GET", srv.URL, "")); got != "HTTP/2.0" || err != nil {
			t.Errorf("protocol that the upstream saw = %q, %v; want HTTP/2.0", got, err)
		}
	}
	if dials != 1 {
		t.Errorf("the HTTP/1 transport dialed %d times for 3 requests, want once", dials)
	}
}

// together holds back what is written, until it is to be sent at once.
type together struct {
	net.Conn
	hold bool
	held []byte
}

func (c *together) Write(p []byte) (int, error) {
	if c.hold {
		c.held = append(c.held, p...)
		return len(p), nil
	}
	return c.Conn.Write(p)
}

// An answer that nobody has asked for is not taken for the next one, also if TLS has it already.
func TestUnaskedAnswerInTLS(t *testing.T) {
	own, _ := certificate()
	url := upstream(t, func(c net.Conn) {
		wire := &together{Conn: c}
		tc := tls.Server(wire, &tls.Config{Certificates: []tls.Certificate{own}})
		var got received
		for from := bufio.NewReader(tc); got.next(from); {
			wire.hold = true
			_, _ = io.WriteString(tc, hi)
			_, _ = io.WriteString(tc, strings.Replace(hi, "hi", "no", 1))
			wire.hold = false
			_, _ = c.Write(wire.held)
			wire.held = nil
		}
	})

	rt := newTransport(t, nil)
	for range 3 {
		got, err := fetchBody(rt, request(t, "POST", strings.Replace(url, "http:", "https:", 1), ""))
		if got != "hi" || err != nil {
			t.Errorf("POST to an upstream that responds twice = %q, %v; want hi", got, err)
		}
	}
}
