package site

import (
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/headers"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/rewrite"
)

// Caddy does not record whether a directive or the client has set a request header, or which directives have run. So
// that is deduced from the directives before a handler. An unknown value counts as the client's.

// headerEdits are the changes that the directives before one position make to request headers.
type headerEdits struct {
	replaced []string // names, perhaps with wildcards, of headers in which no client's value remains
	values   []headerValue
}

// headerValue is a value that a directive gives to a header in some requests, or adds to the client's.
type headerValue struct {
	name     string // canonical
	template string // may have placeholders
	way      branches

	// These say whether the URL may be rewritten before the directive, and between it and the position.
	followsRewrite, precedesRewrite bool
}

// findHeaderEdits returns the edits in the earlier routes of a [position].
func (t routeWalk) findHeaderEdits(earlier caddyhttp.RouteList) (edits headerEdits) {
	followsRewrite := false
	t.visitEarlier(earlier, func(handler caddyhttp.MiddlewareHandler, way branches) {
		switch h := handler.(type) {
		case *rewrite.Rewrite:
			followsRewrite = true
			for i := range edits.values {
				edits.values[i].precedesRewrite = true
			}
		case *headers.Handler:
			if h.Request != nil {
				edits.add(h.Request, headerValue{way: way, followsRewrite: followsRewrite})
			}
		}
	})
	return edits
}

// add records the operations of one directive. where has the fields that its values have in common.
func (e *headerEdits) add(ops *headers.HeaderOps, where headerValue) {
	addValue := func(name, template string) {
		where.name, where.template = http.CanonicalHeaderKey(name), template
		e.values = append(e.values, where)
	}
	for name, templates := range ops.Set {
		addValue(name, strings.Join(templates, ",")) // as Caddy joins them
	}
	for name, templates := range ops.Add {
		for _, template := range templates {
			addValue(name, template)
		}
	}

	if len(where.way) > 0 {
		return
	}
	for name := range ops.Set {
		e.replaced = append(e.replaced, name)
	}
	e.replaced = append(e.replaced, ops.Delete...)
}

// replaces reports whether the directives remove the client's values of a header from every request.
func (e *headerEdits) replaces(name string) bool {
	return slices.ContainsFunc(e.replaced, func(pattern string) bool {
		if !strings.Contains(pattern, "*") {
			return strings.EqualFold(pattern, name)
		}
		matches, _ := path.Match(strings.ToLower(pattern), strings.ToLower(name)) // a bad pattern matches nothing
		return matches
	})
}

// hasSet reports whether the directives have put a value into a header of r.
func (e *headerEdits) hasSet(r *http.Request, name, value string) bool {
	return e.replaces(name) || slices.ContainsFunc(e.values, func(v headerValue) bool {
		return v.name == name && v.isValueIn(r, value) && v.hasRun(r)
	})
}

// isValueIn reports whether the template stands for value in r.
func (v *headerValue) isValueIn(r *http.Request, value string) bool {
	repl, ok := r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer)
	return ok && repl.ReplaceKnown(v.template, "") == value
}

// isFromLogin reports whether the template is one placeholder that a login has set for r, such as a header that
// forward_auth has received. Its value is verified, wherever the directive is.
func (v *headerValue) isFromLogin(r *http.Request) bool {
	key := strings.Trim(v.template, "{}")
	if !strings.HasPrefix(key, "http.reverse_proxy.header.") && !strings.HasPrefix(key, "http.auth.user.") {
		return false
	}
	value, _ := r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer).GetString(key)
	return value != ""
}

// hasRun reports whether the directive has run for r. It evaluates the matchers again, with the URL that they have
// seen. If that was between two rewrites, they must hold for both the first and the last URL.
func (v *headerValue) hasRun(r *http.Request) bool {
	if len(v.way) == 0 || v.isFromLogin(r) {
		return true
	}
	if !v.precedesRewrite {
		return v.way.admit(r)
	}

	original, ok := r.Context().Value(caddyhttp.OriginalRequestCtxKey).(http.Request)
	if !ok {
		return false
	}
	asSent := *r
	asSent.Method, asSent.URL = original.Method, original.URL
	return v.way.admit(&asSent) && (!v.followsRewrite || v.way.admit(r))
}

// HasSetHeader reports whether a directive before the handler has put a value into a header of r, given by its
// canonical name. It knows request_header and the copy_headers of forward_auth.
func (p *Place) HasSetHeader(r *http.Request, name, value string) bool {
	// A handler in a named route has several positions, and it is unknown at which of them the request is.
	all := len(p.headerEdits) > 0
	for i := range p.headerEdits {
		edits := &p.headerEdits[i]
		all = all && edits.hasSet(r, name, value)
	}

	return all || slices.ContainsFunc(p.headerEdits, func(edits headerEdits) bool {
		return slices.ContainsFunc(edits.values, func(v headerValue) bool {
			return v.name == name && v.isValueIn(r, value) && v.isFromLogin(r)
		})
	})
}

// findPasswordChecks returns the ways to the directives among the later routes of a [position] that may need the
// client's Basic login.
func (t routeWalk) findPasswordChecks(later caddyhttp.RouteList) (ways []branches) {
	followsRewrite := false
	t.visit(later, nil, func(handler caddyhttp.MiddlewareHandler, way branches) {
		_, rewrites := handler.(*rewrite.Rewrite)
		followsRewrite = followsRewrite || rewrites
		if t.roleOf(handler) != Login || strings.HasPrefix(caddy.GetModuleName(handler), "dgate_") {
			return
		}

		if followsRewrite { // the inner matchers will see another URL
			way = way[:min(len(way), 1)]
		}
		ways = append(ways, way)
	})
	return ways
}

// MayCheckPasswordLater reports whether r is on its way to a directive such as basic_auth or forward_auth, if the
// handler passes it on.
func (p *Place) MayCheckPasswordLater(r *http.Request) bool {
	return slices.ContainsFunc(p.passwordChecks, func(way branches) bool { return way.admit(r) })
}
