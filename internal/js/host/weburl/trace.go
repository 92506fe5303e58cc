package weburl

import (
	"slices"
	"unsafe"

	"github.com/dop251/goja"
	"github.com/nationallibraryofnorway/whatwg-url/url"

	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// Trace follows the origin of one URL through a script: into the URL objects that are made from it, and into their
// href. Equal text proves nothing, because a client can send the text of any constant. So strings are compared by
// identity, and one that a script has assembled is not traced. A nil Trace contains no URLs.
type Trace struct{ texts []string }

// The limits of the strings that a Trace keeps in memory.
const (
	maxTraced       = 256
	maxTracedLength = 8 << 10
)

// Track makes text, which must be newly allocated, a part of t, and returns it.
func (t *Trace) Track(text string) string {
	if t != nil && len(t.texts) < maxTraced && len(text) <= maxTracedLength {
		t.texts = append(t.texts, text)
	}
	return text
}

// Tracks reports whether v is a URL object or a string that has its origin from t.
func (t *Trace) Tracks(v goja.Value) bool {
	if t == nil {
		return false
	}
	if !goja.IsString(v) {
		w, ok := native.GoData[*webURL](v)
		return ok && w.trace == t
	}

	data := unsafe.StringData(v.String())
	return slices.ContainsFunc(t.texts, func(text string) bool { return unsafe.StringData(text) == data })
}

// TracingScope is the scope of a hook that follows the URLs that its script derives from the request's. Package hook
// implements it. In other scopes, new URLs are not traced.
type TracingScope interface {
	URLTrace() *Trace
}

// newURL returns the instance for u, which was parsed from the arguments (url, base). The instance is traced if url is,
// or if base is and url keeps its origin.
func (c *classes) newURL(u *url.Url, args []goja.Value) *webURL {
	w := &webURL{classes: c, url: u}
	if scope, ok := c.vm.Scope().(TracingScope); ok {
		if t := scope.URLTrace(); t.Tracks(args[0]) || (len(args) > 1 && t.Tracks(args[1]) && keepsOrigin(args[0])) {
			w.trace = t
		}
	}
	return w
}

// keepsOrigin reports whether a reference has neither a scheme nor a host, which would replace those of its base.
func keepsOrigin(reference goja.Value) bool {
	if !goja.IsString(reference) {
		return false
	}
	const hasBase = true
	u, err := parseURL(reference.String(), "ftp://base.invalid", hasBase)
	return err == nil && u.Host() == "base.invalid"
}
