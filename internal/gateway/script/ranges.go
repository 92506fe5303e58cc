package script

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

// waitsUntil reports whether the modules may use ctx.waitUntil.
func waitsUntil(modules []*resource.Module) bool {
	return slices.ContainsFunc(modules, func(m *resource.Module) bool {
		return bytes.Contains(m.Payload, []byte("waitUntil"))
	})
}

// needsWhole reports whether a program must not get a partial response: it has a responseModifier, and its source
// mentions bodies. A rewritten range belongs to no representation, and a range can hide what a script looks for.
// Scripts that only change headers still get ranges, which media players and downloads need.
func needsWhole(prog *js.Program, modules []*resource.Module) bool {
	if !prog.Has(hook.ResponseModifier) {
		return false
	}
	return slices.ContainsFunc(modules, func(m *resource.Module) bool { return bodyNames.Match(m.Payload) })
}

// askWhole removes the headers that ask for a partial or conditional response. It reports whether to send GET in place
// of HEAD, so that the script can compute the headers of its result.
func askWhole(r *http.Request) (get bool) {
	delete(r.Header, "Range")
	delete(r.Header, "If-Range")
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return false // keep the preconditions of a write
	}
	// The client's copy is the script's output, possibly for another user, so the upstream cannot validate it.
	for _, name := range [...]string{"If-None-Match", "If-Modified-Since", "If-Match", "If-Unmodified-Since"} {
		delete(r.Header, name)
	}
	return r.Method == http.MethodHead
}
