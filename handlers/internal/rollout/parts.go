package rollout

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"hash"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/change/rehearsal"
	"github.com/dgate-io/caddy-dgate/internal/httpwriter"
)

// parts are the named values that a rehearsal compares, such as "response header Location".
type parts map[string]string

// sentParts splits an upstream request.
func sentParts(r *http.Request) parts {
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet // see [responseForm]
	}
	p := parts{"request method": method, "request path": r.URL.EscapedPath(), "request query": r.URL.RawQuery, "request host": r.Host}
	for name, values := range r.Header {
		if !slices.Contains(routeHeaders[:], name) && !isFormHeader(name) {
			p["request header "+name] = strings.Join(values, "\n")
		}
	}
	if body, raw := r.Body.(*replayBody); r.Body != nil && r.Body != http.NoBody && (!raw || body.complete) {
		digest := sha256.New()
		if _, err := io.Copy(digest, r.Body); err == nil {
			p["request body"] = string(digest.Sum(nil))
			delete(p, "request header Content-Length")
		}
	}
	return p
}

// routeHeaders name the route and the service. Changes of route and upstream are reported separately.
var routeHeaders = [...]string{"X-Dgate-Route", "X-Dgate-Service"}

// effectParts has one part, in JSON, for each kind of effect.
func effectParts(effects []rehearsal.Effect) (parts, error) {
	slices.SortStableFunc(effects, func(a, b rehearsal.Effect) int { return cmp.Compare(a.Target, b.Target) })
	byKind, p := map[string][]any{}, parts{}
	for _, e := range effects {
		byKind[e.Kind] = append(byKind[e.Kind], e.Value)
	}
	for kind, values := range byKind {
		data, err := json.Marshal(values)
		if err != nil {
			return nil, err
		}
		p[kind] = string(data)
	}
	return p, nil
}

type responseRecorder struct {
	httpwriter.Recorder
	hash hash.Hash // of the body
}

func newResponseRecorder(header http.Header) *responseRecorder {
	sum := sha256.New()
	return &responseRecorder{httpwriter.Recorder{Discard: httpwriter.Discard(header), Body: sum}, sum}
}

// parts splits the response, without headers that depend on the time.
func (w *responseRecorder) parts() parts {
	w.Flush()
	p := parts{"response body": string(w.hash.Sum(nil))}
	for name, values := range w.Sent {
		switch name {
		case "Date", "Age", "Ratelimit", "Retry-After":
		default:
			p["response header "+name] = strings.Join(values, "\n")
		}
	}
	if w.Size > 0 {
		delete(p, "response header Content-Length") // it follows from the body
	}
	return p
}

// differing returns the sorted names of the parts that differ.
func (p parts) differing(other parts) (names []string) {
	for name, value := range p {
		if theirs, ok := other[name]; !ok || theirs != value {
			names = append(names, name)
		}
	}
	for name := range other {
		if _, ok := p[name]; !ok {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
