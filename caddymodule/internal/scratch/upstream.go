package scratch

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/offline"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

const (
	maxBody             = 256 << 10 // how much of a body is kept, in bytes
	maxRecordedRequests = 100
)

// mockUpstream is the mock server for all requests from services and scripts.
type mockUpstream struct {
	fixedBody string // if empty, the request is echoed as JSON

	mu   sync.Mutex
	seen []string // the method and URL of the first maxRecordedRequests requests
}

// ServeHTTP implements [http.Handler]. It records the request, and responds with u.fixedBody or an echo of the request.
func (u *mockUpstream) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	scheme := "http://"
	if offline.ConnOf(r).Secure {
		scheme = "https://"
	}
	url := scheme + r.Host + r.URL.RequestURI()
	u.record(r.Method + " " + url)

	response := []byte(u.fixedBody)
	if u.fixedBody == "" {
		var err error
		if response, err = echoRequest(r, url); err != nil {
			panic(http.ErrAbortHandler)
		}
	}

	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	if json.Valid(response) {
		w.Header().Set("Content-Type", "application/json")
	}
	// The error is ignored, because the client may have disconnected.
	_, _ = w.Write(response) //nolint:gosec // it is plain text or JSON
}

// record adds a request to u.seen, unless that is full.
func (u *mockUpstream) record(request string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.seen) < maxRecordedRequests {
		u.seen = append(u.seen, request)
	}
}

// echoRequest returns a JSON description of r, with the first maxBody bytes of its body.
func echoRequest(r *http.Request, url string) ([]byte, error) {
	body, err := io.ReadAll(io.LimitReader(r.Body, maxBody))
	if err != nil {
		return nil, err
	}

	echo := struct {
		Method  string            `json:"method"`
		URL     string            `json:"url"`
		Headers map[string]string `json:"headers"`
		Body    string            `json:"body"`
	}{r.Method, url, joinHeaderValues(r.Header), string(body)}
	return json.MarshalIndent(echo, "", "  ")
}

func (u *mockUpstream) requests() []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	return append([]string{}, u.seen...)
}

func joinHeaderValues(header http.Header) map[string]string {
	all := map[string]string{}
	for name, values := range header {
		all[name] = strings.Join(values, ", ")
	}
	return all
}

// truncatedBody keeps the first maxBody bytes of a body.
type truncatedBody []byte

// Write implements [io.Writer].
func (b *truncatedBody) Write(p []byte) (int, error) {
	*b = append(*b, p[:min(len(p), maxBody-len(*b))]...)
	return len(p), nil
}

// copyResponse copies a recorded response into a result.
func copyResponse(result *adminext.ModuleTestResult, w *httpwriter.Recorder, body truncatedBody) {
	w.Flush()
	result.Status = w.Status
	result.Size = w.Size
	result.Headers = []string{}
	for name, values := range w.SentHeader {
		for _, value := range values {
			result.Headers = append(result.Headers, name+": "+value)
		}
	}
	slices.Sort(result.Headers)

	// Truncation may have split the last character, so a full buffer is shown even if it is not valid UTF-8.
	if utf8.Valid(body) || len(body) == maxBody {
		result.Body = strings.ToValidUTF8(string(body), "\uFFFD")
	}
}
