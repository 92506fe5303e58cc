package rollout

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"hash"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/change/rehearsal"
)

// parts are the named values that a rehearsal compares, such as "response header Location".
type parts map[string]string

// The parts that are bodies. Each has its content, or a hash if that is large.
const (
	requestBody  = "request body"
	responseBody = "response body"
)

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
		var content bodyContent
		if _, err := io.Copy(&content, r.Body); err == nil {
			p[requestBody] = content.String()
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

// bodyContent keeps a body up to maxRecordedBody, and the hash of a longer one.
type bodyContent struct {
	data []byte
	hash hash.Hash // nil while the body is short
}

// Write implements [io.Writer].
func (c *bodyContent) Write(p []byte) (int, error) {
	if c.hash == nil && len(c.data)+len(p) <= maxRecordedBody {
		c.data = append(c.data, p...)
		return len(p), nil
	}
	if c.hash == nil {
		c.hash = sha256.New()
		c.hash.Write(c.data)
	}
	return c.hash.Write(p)
}

func (c *bodyContent) String() string {
	if c.hash != nil {
		return "sha256 " + string(c.hash.Sum(nil))
	}
	return string(c.data)
}

// responseRecorder records the response of a replay.
type responseRecorder struct {
	header http.Header
	status int
	sent   http.Header
	body   bodyContent
}

// Header implements [http.ResponseWriter].
func (w *responseRecorder) Header() http.Header { return w.header }

// WriteHeader implements [http.ResponseWriter].
func (w *responseRecorder) WriteHeader(status int) {
	if w.status == 0 && status >= 200 {
		w.status, w.sent = status, w.header.Clone()
	}
}

// Write implements [http.ResponseWriter].
func (w *responseRecorder) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return w.body.Write(p)
}

// FlushError supports [http.ResponseController].
func (*responseRecorder) FlushError() error { return nil }

// parts splits the response, without headers that depend on the time.
func (w *responseRecorder) parts() parts {
	if w.sent == nil {
		w.sent = w.header
	}
	p := parts{responseBody: w.body.String()}
	for name, values := range w.sent {
		switch name {
		case "Date", "Age", "Ratelimit", "Retry-After":
		default:
			p["response header "+name] = strings.Join(values, "\n")
		}
	}
	if p[responseBody] != "" {
		delete(p, "response header Content-Length") // it follows from the body
	}
	return p
}

// mismatch is the result of comparing parts with those of the live table.
type mismatch struct {
	differing []string // sorted
	ignored   []string // they vary between the live samples, as a whole or in places
	opaque    string   // a body that varies and cannot be compared in places, or ""
}

// compare compares p with samples of the live table, wherever these agree with each other.
func (p parts) compare(samples []parts) (m mismatch) {
	for name := range p {
		if _, ok := samples[0][name]; !ok {
			m.differing = append(m.differing, name)
		}
	}
	for name, first := range samples[0] {
		values := make([]string, len(samples))
		for i, s := range samples {
			values[i] = s[name]
		}
		got, ok := p[name]
		switch {
		case ok && got == first:
		case !ok || len(slices.Compact(slices.Clone(values))) == 1:
			m.differing = append(m.differing, name)
		default:
			m.compareVarying(name, got, values)
		}
	}
	slices.Sort(m.differing)
	return m
}

// compareVarying compares a part whose samples differ.
func (m *mismatch) compareVarying(name, got string, samples []string) {
	var values []any
	for _, text := range append(samples, got) {
		decoder := json.NewDecoder(strings.NewReader(text))
		decoder.UseNumber()
		var value any
		if json.Valid([]byte(text)) && decoder.Decode(&value) == nil {
			values = append(values, value)
		} else if len(values) < len(samples) {
			break
		}
	}
	switch {
	case len(values) < len(samples) && (name == requestBody || name == responseBody):
		m.opaque = name
	case len(values) < len(samples):
		m.ignored = append(m.ignored, name)
	case len(values) > len(samples) && agrees(values[len(samples)], values[:len(samples)]):
		m.ignored = append(m.ignored, "some values in "+name)
	default:
		m.differing = append(m.differing, name)
	}
}

// agrees reports whether a JSON value equals the samples wherever they equal each other, and has their type elsewhere.
func agrees(got any, samples []any) bool {
	all := func(same func(any) bool) bool {
		return !slices.ContainsFunc(samples, func(s any) bool { return !same(s) })
	}
	first := samples[0]
	if all(func(s any) bool { return reflect.DeepEqual(s, first) }) {
		return reflect.DeepEqual(got, first)
	}
	if !all(func(s any) bool { return reflect.TypeOf(s) == reflect.TypeOf(first) }) {
		return true
	}
	if reflect.TypeOf(got) != reflect.TypeOf(first) {
		return false
	}
	children := childrenOf(first)
	if !all(func(s any) bool { return sameKeys(childrenOf(s), children) }) {
		return true
	}
	own, others := childrenOf(got), make([]map[any]any, len(samples))
	for i, s := range samples {
		others[i] = childrenOf(s)
	}
	for key := range children {
		values := make([]any, len(samples))
		for i := range samples {
			values[i] = others[i][key]
		}
		if !agrees(own[key], values) {
			return false
		}
	}
	return sameKeys(own, children)
}

// childrenOf returns the members of a JSON object, or the items of an array.
func childrenOf(value any) map[any]any {
	children := map[any]any{}
	switch v := value.(type) {
	case map[string]any:
		for key, child := range v {
			children[key] = child
		}
	case []any:
		for i, child := range v {
			children[i] = child
		}
	}
	return children
}

func sameKeys(a, b map[any]any) bool {
	for key := range a {
		if _, ok := b[key]; !ok {
			return false
		}
	}
	return len(a) == len(b)
}
