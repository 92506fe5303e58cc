package rollout

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"hash"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/net/http/httpguts"

	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// parts are the named values that a rehearsal compares, such as "response header Location". A rehearsal replays live
// requests against a change, without affecting clients.
type parts map[string]string

// headParts splits the request line and the header of an upstream request.
func headParts(r *http.Request) parts {
	p := parts{
		"request method": r.Method,
		"request path":   r.URL.EscapedPath(),
		"request query":  r.URL.RawQuery,
		"request host":   r.Host,
	}
	for name, values := range r.Header {
		p["request header "+name] = strings.Join(values, "\n")
	}
	return p
}

// bodyDigest returns the SHA-256 digest of the body of an upstream request, which it consumes. It returns "" if there
// is no body, if only part of it was recorded, or if it cannot be read.
func bodyDigest(r *http.Request) string {
	body, recorded := r.Body.(*replayBody)
	truncated := recorded && !body.fullyRecorded
	if r.Body == nil || r.Body == http.NoBody || truncated {
		return ""
	}

	digest, err := digestOf(r.Body)
	if err != nil {
		return ""
	}
	return digest
}

// effectParts groups the side effects of a replay by kind, and returns one part for each kind, as JSON. settings has
// the effects that show neither to clients nor in stored data, and writes has all others. It sorts effects in place.
func effectParts(effects []rehearsal.Effect) (writes, settings parts, _ error) {
	slices.SortStableFunc(effects, func(a, b rehearsal.Effect) int { return cmp.Compare(a.Target, b.Target) })
	byKind := map[string][]rehearsal.Effect{}
	for _, e := range effects {
		byKind[e.Kind] = append(byKind[e.Kind], e)
	}

	writes = parts{}
	settings = parts{}
	for kind, ofKind := range byKind {
		data, err := json.Marshal(ofKind)
		if err != nil {
			return nil, nil, err
		}
		if ofKind[0].Setting { // effects of one kind are either all settings or all writes
			settings[kind] = string(data)
		} else {
			writes[kind] = string(data)
		}
	}
	return writes, settings, nil
}

// responseRecorder receives the response of a replay.
type responseRecorder struct {
	httpwriter.Recorder
	hash        hash.Hash   // of the body
	body        []byte      // the beginning of the body
	bodyStarted atomic.Bool // set at the first byte of the body
}

func newResponseRecorder(header http.Header) *responseRecorder {
	sum := sha256.New()
	return &responseRecorder{Discard: httpwriter.Discard(header), Body: sum, hash: sum}
}

// Write implements [http.ResponseWriter].
func (w *responseRecorder) Write(p []byte) (int, error) {
	w.bodyStarted.Store(w.Size+len(p) > 0)
	w.body = append(w.body, p[:min(len(p), maxRecordedBody-len(w.body))]...)
	return w.Recorder.Write(p)
}

// maxDecodedBody bounds the work for a small body that expands to a huge one.
const maxDecodedBody = 64 << 20

// bodyDigest returns the digest of the decoded body if that is possible, and else of the body as it is.
func (w *responseRecorder) bodyDigest() string {
	asSent := string(w.hash.Sum(nil))
	codings, err := fetch.ParseContentCodings(w.SentHeader["Content-Encoding"])
	isWhole := len(w.body) == w.Size
	if err != nil || len(codings) != 1 || !isWhole {
		return asSent
	}

	digest := sha256.New()
	decoded := fetch.Decode(bytes.NewReader(w.body), nil, codings[0]) // nil: no script reads it
	if n, err := io.Copy(digest, io.LimitReader(decoded, maxDecodedBody)); err != nil || n == maxDecodedBody {
		return asSent
	}
	return string(digest.Sum(nil))
}

// parts splits the response into its body, headers and trailers.
func (w *responseRecorder) parts() parts {
	w.Flush() // sets SentHeader if nothing has been written
	p := parts{candidate.PartResponseBody: w.bodyDigest()}
	for name, values := range w.SentHeader {
		p["response header "+name] = strings.Join(values, "\n")
	}

	// A trailer is either marked with a prefix, or announced in the Trailer header.
	for name, values := range w.Header() {
		trailer, hasPrefix := strings.CutPrefix(name, http.TrailerPrefix)
		if hasPrefix || httpguts.HeaderValuesContainsToken(w.SentHeader["Trailer"], name) {
			p["response trailer "+trailer] = strings.Join(values, "\n")
		}
	}
	if lines := w.SentHeader["Trailer"]; lines != nil {
		names := strings.Split(strings.Join(lines, ", "), ", ")
		slices.Sort(names) // the proxy lists them in random order
		p["response header Trailer"] = strings.Join(names, ", ")
	}

	if w.Size > 0 {
		delete(p, "response header Content-Length") // redundant, because the body is compared
	}
	return p
}

// differingNames returns the sorted names of the parts that differ.
func (p parts) differingNames(other parts) (names []string) {
	for name, value := range p {
		if otherValue, ok := other[name]; !ok || otherValue != value {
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
