package packages

import (
	"compress/gzip"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"
)

// mocks is a loopback server for the services of SDKs. The first segment of a path names the service, and
// /received/<service> returns the requests that it has had.
type mocks struct {
	*httptest.Server

	mu       sync.Mutex
	received map[string][]request
}

type request struct {
	URL           string `json:"url"`
	Authorization string `json:"authorization"`
	Body          string `json:"body"`
}

func newMocks(t testing.TB) *mocks {
	t.Helper()
	m := &mocks{received: map[string][]request{}}
	mux := http.NewServeMux()
	for pattern, response := range map[string]string{
		"GET /supabase/rest/v1/todos":  `[{"id":1,"title":"tea"}]`,
		"POST /supabase/auth/v1/token": `{"access_token":"jwt","token_type":"bearer","expires_in":3600,"refresh_token":"r","user":{"id":"u1"}}`,
		"POST /neon/sql":               `{"command":"SELECT","rowCount":1,"fields":[{"name":"n","dataTypeID":23}],"rows":[["7"]]}`,
		"POST /posthog/flags/":         `{"flags":{"beta":{"key":"beta","enabled":true,"variant":"blue"}}}`,
		"POST /posthog/":               `{}`,
		"POST /resend/emails":          `{"id":"e1"}`,
		"POST /sentry/api/1/envelope/": `{}`,
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			if err := m.record(r); err != nil {
				t.Errorf("%s: %v", pattern, err)
			}
			w.Header().Set("Content-Type", "application/json")
			_, _ = io.WriteString(w, response)
		})
	}

	mux.HandleFunc("/supabase/realtime/v1/websocket", webSocketHandler(phoenix))
	mux.HandleFunc("/neon/postgres", webSocketHandler(postgres))
	mux.HandleFunc("/received/{service}", func(w http.ResponseWriter, r *http.Request) {
		m.mu.Lock()
		defer m.mu.Unlock()
		if err := json.NewEncoder(w).Encode(m.received[r.PathValue("service")]); err != nil {
			t.Error(err)
		}
	})

	m.Server = httptest.NewServer(mux)
	t.Cleanup(m.Close)
	return m
}

// Dial implements fetch.Network, so that packages can reach nothing else.
func (m *mocks) Dial(ctx context.Context, address string, _ bool) (net.Conn, error) {
	if address != m.Listener.Addr().String() {
		return nil, fmt.Errorf("%s is not the address of the mocks", address)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

func (m *mocks) record(r *http.Request) (err error) {
	var body io.Reader = r.Body
	if r.Header.Get("Content-Encoding") == "gzip" {
		if body, err = gzip.NewReader(body); err != nil {
			return err
		}
	}

	data, err := io.ReadAll(body)
	service, _, _ := strings.Cut(r.URL.Path[1:], "/")
	m.mu.Lock()
	defer m.mu.Unlock()
	m.received[service] = append(m.received[service], request{
		r.URL.RequestURI(), r.Header.Get("Authorization"), string(data),
	})

	return err
}

// webSocketHandler serves a WebSocket by calling step until it fails.
func webSocketHandler(step func(context.Context, *websocket.Conn) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ws, err := websocket.Accept(w, r, nil)
		if err != nil {
			return
		}
		defer ws.CloseNow() //nolint:errcheck // the client reports failures
		for err == nil {
			err = step(r.Context(), ws)
		}
	}
}

// phoenix acknowledges a message of Supabase Realtime, and broadcasts to a channel that is joined.
func phoenix(ctx context.Context, ws *websocket.Conn) error {
	var m [5]any // the join reference, the message reference, topic, event and payload
	if err := wsjson.Read(ctx, ws, &m); err != nil {
		return err
	}
	err := wsjson.Write(ctx, ws, []any{m[0], m[1], m[2], "phx_reply", json.RawMessage(`{"status":"ok","response":{}}`)})
	if err != nil || m[3] != "phx_join" {
		return err
	}
	return wsjson.Write(ctx, ws, []any{
		nil, nil, m[2], "broadcast", json.RawMessage(`{"type":"broadcast","event":"hello","payload":{"n":1}}`),
	})
}

// postgres accepts a startup message, and responds to a simple query with one row that has the query's text.
func postgres(ctx context.Context, ws *websocket.Conn) error {
	_, in, err := ws.Read(ctx)
	if err != nil || len(in) <= 5 {
		return err
	}

	//nolint:gosec // n is small
	sized := func(n int, s string) string { return string(binary.BigEndian.AppendUint32(nil, uint32(n))) + s }
	message := func(kind, body string) string { return kind + sized(len(body)+4, body) }
	out := message("R", "\x00\x00\x00\x00")
	if in[0] == 'Q' {
		// of type text
		const column = "query\x00" + "\x00\x00\x00\x00\x00\x00" + "\x00\x00\x00\x19" +
			"\xff\xff\xff\xff\xff\xff\x00\x00"
		query := string(in[5 : len(in)-1])
		out = message("T", "\x00\x01"+column) + message("D", "\x00\x01"+sized(len(query), query)) +
			message("C", "SELECT 1\x00")
	}

	return ws.Write(ctx, websocket.MessageBinary, []byte(out+message("Z", "I")))
}
