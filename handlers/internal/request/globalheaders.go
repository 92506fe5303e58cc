package request

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"golang.org/x/net/http/httpguts"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// GlobalHeaders are added to every response of a dgate handler.
type GlobalHeaders []globalHeader

type globalHeader struct {
	name            string
	values          []string
	dynamic         bool // whether the values contain request placeholders
	variesByRequest bool // whether they differ between requests for the same URL
}

// ParseGlobalHeaders parses the global_headers option. The error lists all invalid headers and empty placeholders.
func ParseGlobalHeaders(headers http.Header) (GlobalHeaders, error) {
	var (
		parsed GlobalHeaders
		errs   []error
	)
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		h, err := parseGlobalHeader(name, headers[name])
		parsed = append(parsed, h)
		errs = append(errs, err)
	}
	return parsed, errors.Join(errs...)
}

// CheckGlobalHeader validates a header before its placeholders are expanded.
func CheckGlobalHeader(name string, values ...string) error {
	switch {
	case !httpguts.ValidHeaderFieldName(name):
		return fmt.Errorf("global_headers: %q must be a header name, such as X-Served-By", name)
	case slices.Contains(hook.FramingHeaders[:], http.CanonicalHeaderKey(name)):
		return fmt.Errorf("global_headers: %q controls message framing and cannot be set", name)
	case len(values) == 0:
		return fmt.Errorf("global_headers: %q must have a value", name)
	}

	for _, value := range values {
		if !httpguts.ValidHeaderFieldValue(value) {
			return fmt.Errorf(
				"global_headers: %q must have a value without line breaks and control characters, not %q", name, value,
			)
		}
	}
	return nil
}

// parseGlobalHeader checks a header, and expands the placeholders that do not depend on a request.
func parseGlobalHeader(name string, values []string) (globalHeader, error) {
	h := globalHeader{name: http.CanonicalHeaderKey(name)}
	if err := CheckGlobalHeader(name, values...); err != nil {
		return h, err
	}

	repl := caddy.NewReplacer()
	for _, value := range values {
		const errOnEmpty, errOnUnknown = true, false // a request may define a placeholder that is unknown now
		value, err := repl.ReplaceOrErr(value, errOnEmpty, errOnUnknown)
		if err != nil {
			return h, fmt.Errorf("global_headers: %q: %w", name, err)
		}
		h.values = append(h.values, value)
		h.dynamic = h.dynamic || strings.Contains(value, "{")
		h.variesByRequest = h.variesByRequest || VariesByRequest(value, policyinfo.URL)
	}
	return h, nil
}

// addMissing sets the global headers that are not already present.
func (g GlobalHeaders) addMissing(header http.Header, r *http.Request) {
	for _, h := range g {
		if _, ok := header[h.name]; ok {
			continue
		}
		if !h.dynamic {
			header[h.name] = slices.Clone(h.values) // other handlers may append
			continue
		}

		if h.variesByRequest {
			StateOf(r).MarkUncacheable() // a cache in front of the gateway must not replay it
		}
		repl, _ := r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer)
		for _, value := range h.values {
			if repl != nil {
				value = repl.ReplaceAll(value, "")
			}
			header[h.name] = append(header[h.name], value)
		}
	}
}
