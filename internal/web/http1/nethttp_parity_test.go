package http1_test

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/http/httputil"
	"net/textproto"
	"net/url"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/web/http1"
	"github.com/dgate-io/caddy-dgate/internal/web/http1/http1test"
)

// A client behind a reverse proxy gets the same bytes, and the upstream too, whichever transport the proxy has.
func TestLikeNetHTTP(t *testing.T) {
	for name, answer := range http1test.Answers {
		for method, request := range http1test.Requests {
			t.Run(name+"/"+method, func(t *testing.T) {
				t.Parallel()
				for _, scheme := range []string{"http", "https"} {
					got := throughProxy(t, scheme, request, answer, func(s *http.Transport) http.RoundTripper {
						return http1.New(s, refused{t})
					})
					want := throughProxy(t, scheme, request, answer, func(s *http.Transport) http.RoundTripper {
						return s
					})
					if diff := cmp.Diff(want, got); diff != "" {
						t.Errorf("%s: net/http (-), http1 (+):\n%s", scheme, diff)
					}
				}
			})
		}
	}
}

// seen is what the upstream got and what the client did.
type seen struct{ Request, Answer, Err string }

func throughProxy(
	t *testing.T, scheme, request, answer string, transport func(*http.Transport) http.RoundTripper,
) (s seen) {
	conn := newScript(answer)
	rt := settings(func(context.Context, string, string) (net.Conn, error) { return conn, nil })
	if scheme == "https" {
		conn, rt.DialContext = fixedTLSUpstream(t, answer)
		trustTestCertificate(rt)
		rt.TLSClientConfig.ServerName = "example.com"
	}
	defer rt.CloseIdleConnections()

	proxy := httputil.ReverseProxy{
		Transport: transport(rt), Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: scheme, Host: "up"})
			bufferBody(t, r.Out)
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			s.Err = err.Error()
			w.WriteHeader(http.StatusBadGateway)
		},
	}

	srv := httptest.NewServer(&proxy)
	defer srv.Close()
	client, err := net.Dial("tcp", srv.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := io.WriteString(client, request); err != nil {
		t.Fatal(err)
	}

	got, err := io.ReadAll(client)
	if err != nil {
		t.Fatal(err)
	}
	s.Request, s.Answer = conn.request(), http1test.WithoutVariableHeaders(string(got))
	return s
}

// bufferBody has the content of a request come with it.
func bufferBody(t *testing.T, r *http.Request) {
	if r.ContentLength <= 0 {
		return
	}
	data, err := io.ReadAll(r.Body)
	if err != nil {
		t.Error(err)
	}
	r.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(data)), nil }
	r.Body, _ = r.GetBody()
}

// FuzzAnswer has answers read that are no HTTP: what net/http refuses is refused, and what it takes is the same.
func FuzzAnswer(f *testing.F) {
	for _, answer := range http1test.Answers {
		f.Add(answer, byte(0))
		f.Add(answer, byte(1))
	}

	f.Fuzz(func(t *testing.T, answer string, method byte) {
		verb := []string{"GET", "HEAD", "POST"}[method%3]
		read := func(transport func(*http.Transport) http.RoundTripper) string {
			rt := settings(func(context.Context, string, string) (net.Conn, error) { return newScript(answer), nil })
			defer rt.CloseIdleConnections()
			return describeResponse(t, verb, transport(rt))
		}
		want := read(func(s *http.Transport) http.RoundTripper { return s })
		got := read(func(s *http.Transport) http.RoundTripper { return http1.New(s, refused{t}) })
		if want != got {
			t.Errorf("net/http reads\n%.999s\nhttp1 reads\n%.999s", want, got)
		}
	})
}

// describeResponse sends a request and tells all of the answer.
func describeResponse(t *testing.T, method string, rt http.RoundTripper) string {
	var s strings.Builder
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{Got1xxResponse: func(
		code int, h textproto.MIMEHeader,
	) error {
		fmt.Fprintln(&s, code, h)
		return nil
	}})

	req := httptest.NewRequestWithContext(ctx, method, "http://up/", nil)
	req.RequestURI = ""
	res, err := rt.RoundTrip(req)
	if err != nil {
		return s.String() + err.Error()
	}
	defer res.Body.Close()

	body, err := io.ReadAll(bufio.NewReader(res.Body))
	fmt.Fprintln(
		&s, res.Proto, res.Status, res.Header, res.ContentLength, res.TransferEncoding, res.Close, res.Uncompressed,
	)
	fmt.Fprintf(&s, "%q %v %v", body, res.Trailer, err)
	return s.String()
}

// FuzzRequest has requests sent that say all kinds of things: the upstream gets the same bytes as from net/http.
func FuzzRequest(f *testing.F) {
	f.Add("/", "example.com", "X-A", "b", "")
	f.Add("/a%2Fb?c=d&e", "example.com:80", "User-Agent", "", "c")
	f.Add("/ä b", "[fe80::1%25en0]:1", "x-lower", " a\t", "Accept")
	f.Add("//", "", "Via", "1.1 a, 1.1 b", "Content-Length")

	f.Fuzz(func(t *testing.T, path, host, name, value, other string) {
		send := func(method string, transport func(*http.Transport) http.RoundTripper) string {
			conn := newScript(hi)
			rt := settings(func(context.Context, string, string) (net.Conn, error) { return conn, nil })
			defer rt.CloseIdleConnections()
			req := httptest.NewRequestWithContext(t.Context(), method, "http://up/", nil)
			if method == http.MethodPut {
				req.Body, req.ContentLength = io.NopCloser(strings.NewReader("hello")), 5
			}

			req.RequestURI, req.Host = "", host
			req.URL.Path, req.URL.RawQuery, _ = strings.Cut(path, "?")
			req.Header = http.Header{name: {value, other}, other: {value}, "Via": {"1.1 Caddy"}}
			res, err := transport(rt).RoundTrip(req)
			if err != nil {
				return "" // why depends on which field is looked at first
			}
			defer res.Body.Close()
			if _, err := io.Copy(io.Discard, res.Body); err != nil {
				t.Error(err)
			}

			return conn.request()
		}

		for _, method := range []string{http.MethodGet, http.MethodPut} {
			want := send(method, func(s *http.Transport) http.RoundTripper { return s })
			if got := send(method, func(s *http.Transport) http.RoundTripper { return http1.New(s, s) }); want != got {
				t.Errorf("net/http sends\n%q\nhttp1 sends\n%q", want, got)
			}
		}
	})
}
