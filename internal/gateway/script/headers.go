package script

import (
	"net/http"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// A response header that a hook sets before there is a response replaces the upstream's, except that cookies
// accumulate. The header stays in the ResponseWriter, where later steps and hooks can see and change it. Its name
// travels in [hook.Decisions], and whatever produces the response leaves out its own values: the proxy does that
// itself, and [KeepHookHeaders] does it for caches and for Caddy's handlers.

// recordHookHeaders adds the response headers that the hooks have set to the decisions, so that they replace the
// upstream's. It undoes the hooks' changes of framing headers, such as Content-Length.
func (rn *Runner) recordHookHeaders() {
	header := rn.w.Header()
	replacingNames := rn.state.Decisions().ReplacedHeaders
	for name, values := range header {
		before := rn.earlierHeaders.get(name)
		if slices.Equal(values, before) {
			continue
		}

		rn.hasSetHeaders = true
		// Set-Cookie is recorded like a replaced header, but the proxy keeps the upstream's cookies anyway.
		replacesUpstream := name == "Set-Cookie" || !rn.addsToUpstream(name, before, values)
		if replacesUpstream {
			rn.warnIfRestrictionReplaced(name)
		}

		isFraming := slices.Contains(hook.FramingHeaders[:], name)
		switch {
		case isFraming && before == nil:
			delete(header, name)
		case isFraming:
			header[name] = before
		case replacesUpstream && !slices.Contains(replacingNames, name):
			replacingNames = append(slices.Clip(replacingNames), name)
			rn.state.EditDecisions().ReplacedHeaders = replacingNames
		}
	}
}

// addsToUpstream reports whether the values of a header are added to the upstream's, instead of replacing them. They
// are if a hook has extended the values of an earlier step. Unless the module is its route's final one, which alone has
// an rn.destination, they also are if the hook has appended them, and for Vary: without the upstream's Vary, a CDN
// would give one client's response to another.
func (rn *Runner) addsToUpstream(name string, before, values []string) bool {
	if len(before) > 0 && hasPrefix(values, before) {
		return true
	}
	return rn.destination == nil && (name == "Vary" || slices.Equal(values, rn.scope.AppendedHeaderValues(name)))
}

// KeepHookHeaders calls next, which may respond without the proxy. If next adds values to a response header that hooks
// have set, it removes those values before the header is sent.
func KeepHookHeaders(w http.ResponseWriter, r *http.Request, state *hook.State, next Next) error {
	names := state.Decisions().ReplacedHeaders
	if names == nil {
		return next(w, r)
	}

	keeper := &headerKeeper{onReplace: state.Decisions().OnHeaderReplaced}
	keeper.ResponseWriter = w
	keeper.HeaderHook = keeper
	for _, name := range names {
		if values := w.Header()[name]; len(values) > 0 && name != "Set-Cookie" {
			keeper.setByHooks = append(keeper.setByHooks, savedField{name, slices.Clip(values)})
		}
	}

	// While next runs, keep the proxy from dropping the upstream's values. A cache must see them, because they may
	// forbid storing the response, and because other clients are to get them.
	state.EditDecisions().ReplacedHeaders = nil
	defer func() { state.EditDecisions().ReplacedHeaders = names }()
	return next(keeper, r)
}

// headerKeeper is the response writer of [KeepHookHeaders].
type headerKeeper struct {
	httpwriter.Interceptor
	setByHooks savedHeader
	onReplace  func(name string, kept, dropped []string) // may be nil
}

// BeforeHeader restores the values that hooks have set. It leaves a header alone that a later step has replaced or
// removed, except for Server, which proxies replace by themselves.
func (k *headerKeeper) BeforeHeader(int) {
	for _, f := range k.setByHooks {
		current := k.Header()[f.name]
		startsWithHookValues := hasPrefix(current, f.values)
		if startsWithHookValues && k.onReplace != nil {
			k.onReplace(f.name, f.values, current[len(f.values):])
		}
		if startsWithHookValues || f.name == "Server" {
			k.Header()[f.name] = f.values
		}
	}
}

func hasPrefix(values, prefix []string) bool {
	return len(values) >= len(prefix) && slices.Equal(values[:len(prefix)], prefix)
}

// discardScriptHeaders removes the response headers that scripts have set.
func (rn *Runner) discardScriptHeaders() {
	header := rn.w.Header()
	clear(header)
	rn.earlierHeaders.addTo(header)
}

// savedHeader is a copy of a header. Before the response there are few fields, so a list is smaller than a map.
type savedHeader []savedField

type savedField struct {
	name   string
	values []string
}

func saveHeader(h http.Header) savedHeader {
	saved := make(savedHeader, 0, len(h))
	for name, values := range h {
		saved = append(saved, savedField{name, values})
	}
	return saved
}

func (s savedHeader) get(name string) []string {
	for _, f := range s {
		if f.name == name {
			return f.values
		}
	}
	return nil
}

func (s savedHeader) addTo(h http.Header) {
	for _, f := range s {
		h[f.name] = f.values
	}
}
