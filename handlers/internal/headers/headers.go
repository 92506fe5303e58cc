// Package headers implements the policy headers, which edits headers with literal values. edits.go validates and
// applies the edits.
package headers

import (
	"errors"
	"maps"
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// Headers removes, sets and adds headers of requests and responses, in that order. Values are literal: placeholders
// are not expanded.
type Headers struct {
	// Request headers to set, replacing the client's values.
	RequestSet map[string]string `json:"request_set,omitempty"`

	// Request headers to add after the client's values.
	RequestAdd map[string]string `json:"request_add,omitempty"`

	// Names of request headers to remove.
	RequestRemove policy.StringList `json:"request_remove,omitempty"`

	// Response headers to set, replacing the upstream's values.
	ResponseSet map[string]string `json:"response_set,omitempty"`

	// Response headers to add after the upstream's values.
	ResponseAdd map[string]string `json:"response_add,omitempty"`

	// Names of response headers to remove.
	ResponseRemove policy.StringList `json:"response_remove,omitempty"`

	request, response edits
}

// Spec describes the policy headers.
func Spec() policy.Spec {
	return policy.Spec{
		Name: "headers", Example: "headers: { response_set: { X-Frame-Options: DENY } }",
		New:    func(*policy.Env) policy.Handler { return new(Headers) },
		Traits: policy.Traits{Guard: policy.NoGuard, Rehearsal: policy.Run, CacheSafe: true},
	}
}

// Provision implements [caddy.Provisioner].
func (h *Headers) Provision(caddy.Context) (err error) {
	if h.request, err = newEdits("request", h.RequestRemove, h.RequestSet, h.RequestAdd); err != nil {
		return err
	}
	if h.response, err = newEdits("response", h.ResponseRemove, h.ResponseSet, h.ResponseAdd); err != nil {
		return err
	}
	if len(h.request)+len(h.response) == 0 {
		return errors.New("at least one header is required, as in request_set: { X-Env: staging }")
	}
	return nil
}

// AdjustTraits implements [policy.TraitsAdjuster].
func (h *Headers) AdjustTraits(t *policy.Traits) {
	t.KeepsRequest = len(h.RequestSet)+len(h.RequestAdd)+len(h.RequestRemove) == 0
}

// MayServe reports that the policy never responds with content, which later guards would have to protect.
func (*Headers) MayServe() bool { return false }

// HasLiteralOptions tells the gateway that braces in the options are not placeholders.
func (*Headers) HasLiteralOptions() {}

// Findings returns the warnings about values that have a placeholder.
func (h *Headers) Findings(policy.LintContext) lint.Findings {
	return slices.Concat(
		lint.HeaderValueFindings("request_set", "request_header", h.RequestSet),
		lint.HeaderValueFindings("request_add", "request_header", h.RequestAdd),
		lint.HeaderValueFindings("response_set", "header", h.ResponseSet),
		lint.HeaderValueFindings("response_add", "header", h.ResponseAdd),
	)
}

// RemovedHeaders returns the request headers whose values a client cannot get past the step.
func (h *Headers) RemovedHeaders() []string {
	return append(slices.Sorted(maps.Keys(h.RequestSet)), h.RequestRemove...)
}

// RewrittenHeaders returns the request headers that the step changes. It changes nothing else of a request.
func (h *Headers) RewrittenHeaders() (names []string, only bool) {
	return slices.AppendSeq(h.RemovedHeaders(), maps.Keys(h.RequestAdd)), true
}

// SetHeaders returns the canonical names of the request headers that the step replaces.
func (h *Headers) SetHeaders() []string {
	var names []string
	for _, e := range h.request {
		if e.operation == opSet {
			names = append(names, e.name)
		}
	}
	return names
}

// ServeHTTP implements [caddyhttp.MiddlewareHandler].
func (h *Headers) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	h.request.apply(r.Header)
	if len(h.response) == 0 {
		return next.ServeHTTP(w, r)
	}

	out := &responseWriter{pending: h.response}
	out.ResponseWriter = w
	out.HeaderHook = out
	err := next.ServeHTTP(out, r)
	out.pending.apply(w.Header()) // for an error response, which is written after the chain has returned
	return err
}

// responseWriter edits the final header of a response.
type responseWriter struct {
	httpwriter.Interceptor
	pending edits // nil once they have been applied
}

// BeforeHeader applies the edits once.
func (w *responseWriter) BeforeHeader(status int) {
	if httpwriter.IsFinalStatus(status) {
		w.pending.apply(w.Header())
		w.pending = nil
	}
}

var (
	_ policy.TraitsAdjuster           = (*Headers)(nil)
	_ lint.Linter[policy.LintContext] = (*Headers)(nil)
	_ policyinfo.HeaderRemover        = (*Headers)(nil)
	_ policyinfo.HeaderSetter         = (*Headers)(nil)
	_ policyinfo.LiteralHandler       = (*Headers)(nil)
)
