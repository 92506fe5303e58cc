package request

import (
	"context"
	"maps"
	"net/http"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// Prepare sets up a request that no client has sent: it gets its own placeholders and state, and a copy of vars.
func Prepare(r *http.Request, w http.ResponseWriter, server *caddyhttp.Server, vars map[string]any) *http.Request {
	return PrepareWithReplacer(caddy.NewReplacer(), r, w, server, vars)
}

// PrepareWithReplacer is [Prepare] with a given replacer.
func PrepareWithReplacer(
	repl *caddy.Replacer, r *http.Request, w http.ResponseWriter, server *caddyhttp.Server, vars map[string]any,
) *http.Request {
	r = caddyhttp.PrepareRequest(r, repl, w, server)
	maps.Copy(r.Context().Value(caddyhttp.VarsCtxKey).(map[string]any), vars)
	caddyhttp.SetVar(r.Context(), stateKey, nil)
	return r
}

// Detach returns a copy of a request, with its user, variables and placeholders, that can outlive the original. The
// copy has the context ctx.
func Detach(ctx context.Context, r *http.Request, w http.ResponseWriter) *http.Request {
	StateOf(r).Script.ID() // generated now, so that the copy has the same one

	server, _ := ctx.Value(caddyhttp.ServerCtxKey).(*caddyhttp.Server)
	vars, _ := ctx.Value(caddyhttp.VarsCtxKey).(map[string]any)
	out := Prepare(r.Clone(ctx), w, server, vars)
	inheritFromClientRequest(out, r)
	return out
}

// DiscardWriter returns a response writer that discards everything.
func DiscardWriter() http.ResponseWriter { return httpwriter.Discard{} }
