package gateway

import (
	"bytes"
	"net/http"
	"regexp"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// bodyNames are the names by which a responseModifier gets at a body, such as readBody.
var bodyNames = regexp.MustCompile(`\b(?:\w*Body|\w*Json|body|Response|HTMLRewriter)\b`)

// waitsUntil tells whether a program may leave something to be done after its hooks have ended.
func waitsUntil(modules []*resource.Module) bool {
	return slices.ContainsFunc(modules, func(m *resource.Module) bool { return bytes.Contains(m.Payload, []byte("waitUntil")) })
}

// needsWhole tells whether a program must not be given a part of an answer: it has a
// responseModifier, and the code mentions bodies. A part that a script rewrites is a part of
// nothing, and one that it reads may hide from it what it looks for. Scripts that only change
// headers are left alone: players and downloads need ranges.
func needsWhole(prog *js.Program, modules []*resource.Module) bool {
	if !prog.Has(hook.ResponseModifier) {
		return false
	}
	return slices.ContainsFunc(modules, func(m *resource.Module) bool { return bodyNames.Match(m.Payload) })
}

// askWhole asks for all of an answer. It tells whether that of a HEAD request has to be asked for
// with GET: only then can a script say what the header of the page is that it makes.
func askWhole(r *http.Request) (get bool) {
	delete(r.Header, "Range")
	delete(r.Header, "If-Range")
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return false // its conditions guard what it changes
	}
	// What a client has kept is not what the upstream knows, and may have been made for somebody else.
	for _, name := range [...]string{"If-None-Match", "If-Modified-Since", "If-Match", "If-Unmodified-Since"} {
		delete(r.Header, name)
	}
	return r.Method == http.MethodHead
}
