package requests

import (
	"cmp"
	"context"
	"crypto/sha1"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

// header makes those of a request. Each client has a name of its own.
func (a *across) header(client int, of map[string]string) http.Header {
	h := http.Header{"X-Client": {fmt.Sprint(client)}}
	for name, value := range of {
		h.Set(name, a.expand(value))
	}
	return h
}

func (a *across) expand(text string) string {
	for name, value := range a.Env() {
		text = strings.ReplaceAll(text, "{$"+name+"}", value)
	}
	return text
}

// checkEnforced tries a policy at a URL in some ways: who may pass gets to the upstream, who may not does not.
func (a *across) checkEnforced(t *testing.T, p crossed, client *http.Client, url string, in ...string) {
	for _, way := range in {
		a.clients++
		url := fmt.Sprintf("%s?n=%d", url, a.clients)
		before := a.up.Requests()
		status, header, err := fixture.ClientKinds[way](client, url, a.header(a.clients, p.pass))
		if err != nil {
			t.Errorf("%s that may pass failed with status %d: %v", way, status, err)
			continue
		}
		if status != http.StatusOK {
			t.Errorf("%s that may pass: status %d, want 200", way, status)
			continue
		}
		if after := a.up.Requests(); after != before+1 {
			t.Errorf("%s that may pass made %d upstream requests, want 1", way, after-before)
			continue
		}
		if !hasStatusOrHeader(status, header, p.shows) && !(p.silent && way == "WebSocket") {
			t.Errorf("%s: the answer lacks %q: %v", way, p.shows, header)
		}

		if who := header.Get("X-Who"); who != "" && who != cmp.Or(p.who, "nobody") {
			t.Errorf("%s: modules know %s, and not %s", way, who, cmp.Or(p.who, "nobody"))
		}
		if p.refuse == nil {
			continue
		}

		status, _, err = fixture.ClientKinds[way](client, url, a.header(a.clients, p.refuse))
		if err != nil {
			t.Errorf("%s that may not pass failed with status %d: %v, want a plain %d", way, status, err, p.status)
			continue
		}
		if status != p.status {
			t.Errorf("%s that may not pass: status %d, want %d", way, status, p.status)
		}
		if after := a.up.Requests(); after != before+1 {
			t.Errorf("%s that may not pass made %d upstream requests, want none", way, after-before-1)
		}
	}
}

// hasStatusOrHeader tells whether an answer has a status, or a header that begins with a value.
func hasStatusOrHeader(status int, header http.Header, want string) bool {
	name, value, isHeader := strings.Cut(want, ": ")
	if !isHeader {
		return want == "" || want == fmt.Sprint(status)
	}
	return strings.HasPrefix(header.Get(name), value)
}

// http3Transport speaks HTTP/3, also for WebSockets: RFC 9220 begins them with CONNECT, and net/http with an upgrade.
type http3Transport struct {
	*http3.Transport
	t testing.TB
}

func newHTTP3(t testing.TB) *http3Transport {
	//nolint:gosec // of the local CA
	h := &http3Transport{&http3.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}, t}
	t.Cleanup(func() { _ = h.Close() })
	return h
}

// RoundTrip implements [http.RoundTripper].
func (h *http3Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Header.Get("Upgrade") == "" {
		return h.Transport.RoundTrip(r)
	}

	//nolint:gosec // of the local CA
	conn, err := quic.DialAddr(
		r.Context(), r.URL.Host, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{http3.NextProtoH3}}, nil,
	)
	if err != nil {
		return nil, err
	}
	h.t.Cleanup(func() { _ = conn.CloseWithError(0, "") })

	stream, err := h.NewClientConn(conn).OpenRequestStream(context.WithoutCancel(r.Context()))
	if err != nil {
		return nil, err
	}
	connect := r.Clone(r.Context())
	connect.Method, connect.Proto = http.MethodConnect, "websocket"
	for _, name := range []string{"Upgrade", "Connection", "Sec-WebSocket-Key"} {
		connect.Header.Del(name)
	}

	if err := stream.SendRequestHeader(connect); err != nil {
		return nil, err
	}
	resp, err := stream.ReadResponse()
	if err != nil || resp.StatusCode != http.StatusOK {
		return resp, err
	}

	//nolint:gosec // the protocol wants it
	accept := sha1.Sum([]byte(r.Header.Get("Sec-WebSocket-Key") + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"))
	resp.StatusCode, resp.Body = http.StatusSwitchingProtocols, stream
	for name, value := range map[string]string{
		"Connection":           "Upgrade",
		"Upgrade":              "websocket",
		"Sec-WebSocket-Accept": base64.StdEncoding.EncodeToString(accept[:]),
	} {
		resp.Header.Set(name, value)
	}

	return resp, nil
}
