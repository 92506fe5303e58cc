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
	"github.com/dgate-io/caddy-dgate/caddymodule/offline"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// maxBody is how much of a body is kept, in bytes.
const maxBody = 256 << 10

// upstream is the mock server for all requests from services and scripts.
type upstream struct {
	answer string // the fixed response body; if empty, the request is echoed as JSON

	mu   sync.Mutex
	seen []string
}

// ServeHTTP implements [http.Handler].
func (u *upstream) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	scheme := "http://"
	if offline.ConnOf(r).Secure {
		scheme = "https://"
	}
	url := scheme + r.Host + r.URL.RequestURI()
	u.mu.Lock()
	if len(u.seen) < 100 {
		u.seen = append(u.seen, r.Method+" "+url)
	}
	u.mu.Unlock()
	answer := []byte(u.answer)
	if u.answer == "" {
		body, err := io.ReadAll(io.LimitReader(r.Body, maxBody))
		if err != nil {
			panic(http.ErrAbortHandler)
		}
		answer, _ = json.MarshalIndent(struct { // strings always marshal
			Method  string            `json:"method"`
			URL     string            `json:"url"`
			Headers map[string]string `json:"headers"`
			Body    string            `json:"body"`
		}{r.Method, url, joined(r.Header), string(body)}, "", "  ")
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	if json.Valid(answer) {
		w.Header().Set("Content-Type", "application/json")
	}
	_, _ = w.Write(answer) // the client may have disconnected
}

func (u *upstream) requests() []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	return append([]string{}, u.seen...)
}

func joined(header http.Header) map[string]string {
	all := map[string]string{}
	for name, values := range header {
		all[name] = strings.Join(values, ", ")
	}
	return all
}

// shownBody keeps the first maxBody bytes of a body.
type shownBody []byte

// Write implements [io.Writer].
func (b *shownBody) Write(p []byte) (int, error) {
	*b = append(*b, p[:min(len(p), maxBody-len(*b))]...)
	return len(p), nil
}

// fill copies a recorded response into a result.
func fill(answer *adminext.ModuleTestResult, w *httpwriter.Recorder, body shownBody) {
	w.Flush()
	answer.Status = w.Status
	answer.Size = w.Size
	answer.Headers = []string{}
	for name, values := range w.Sent {
		for _, value := range values {
			answer.Headers = append(answer.Headers, name+": "+value)
		}
	}
	slices.Sort(answer.Headers)
	if utf8.Valid(body) || len(body) == maxBody {
		answer.Body = strings.ToValidUTF8(string(body), "\uFFFD")
	}
}
