// Package policytest runs a policy in a unit test, without a server.
package policytest

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Secrets are the secrets of every namespace, by name.
type Secrets map[string]string

// Secret implements [policy.Secrets].
func (s Secrets) Secret(_ context.Context, _, name string) (value string, ok bool, err error) {
	value, ok = s[name]
	return value, ok, nil
}

// Load decodes, provisions and validates a registered policy with options in JSON. The handler has its own rate limits,
// and is cleaned up when the test ends.
func Load(t testing.TB, name, options string, secrets Secrets) (policy.Handler, error) {
	t.Helper()
	spec, ok := policy.Lookup(name)
	if !ok {
		t.Fatalf("the policy %q is not registered", name)
	}

	env := &policy.Env{Secrets: secrets, Limiter: ratelimit.New(), Values: new(sync.Map)}
	handler, _, err := spec.Decode(env, []byte(options))
	if err != nil {
		return nil, err
	}

	ctx, cancel := caddy.NewContext(caddy.Context{Context: t.Context()})
	t.Cleanup(func() {
		defer cancel()
		if cleaner, ok := handler.(caddy.CleanerUpper); ok {
			if err := cleaner.Cleanup(); err != nil {
				t.Errorf("cleaning up %s: %v", name, err)
			}
		}
	})

	err = provisionAndValidate(ctx, handler)
	if option, ok := err.(*resource.FieldError); ok { //nolint:errorlint // a wrapped one is not about an option
		err = policy.OptionError(name+"."+option.Field, "%s", option.Problem)
	}
	return handler, err
}

// provisionAndValidate calls those of Provision and Validate that a handler has, as Caddy would.
func provisionAndValidate(ctx caddy.Context, handler policy.Handler) error {
	if provisioner, ok := handler.(caddy.Provisioner); ok {
		if err := provisioner.Provision(ctx); err != nil {
			return err
		}
	}
	if validator, ok := handler.(caddy.Validator); ok {
		return validator.Validate()
	}
	return nil
}

// Result is the outcome of a request.
type Result struct {
	// ResponseRecorder has the response. If a handler returned an error, Code is the status that the client gets.
	*httptest.ResponseRecorder
	// Reason is the message of that error, or "".
	Reason string
	// Upstream is the request that the last handler passed on, or nil.
	Upstream *http.Request
	// Counts has the increments of [policy.Count] by counter and label, with keys such as "checks_total/valid".
	Counts map[string]uint64
	// Placeholders resolves placeholders, such as {http.auth.user.id} and the {http.dgate.*} of [policy.Log].
	Placeholders *caddy.Replacer
}

// Serve sends a request through handlers to an upstream that responds with 200. The client IP is that of r.RemoteAddr.
func Serve(r *http.Request, handlers ...policy.Handler) Result {
	result := Result{
		ResponseRecorder: httptest.NewRecorder(), Counts: map[string]uint64{}, Placeholders: caddy.NewReplacer(),
	}

	r = caddyhttp.PrepareRequest(r, result.Placeholders, result.ResponseRecorder, new(caddyhttp.Server))
	state := request.StateOf(r)
	state.Namespace = resource.DefaultNamespace
	state.Stats = new(gateway.RouteStats)

	// Build the chain from its end, the upstream.
	chain := caddyhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
		result.Upstream = r
		w.WriteHeader(http.StatusOK)
		return nil
	})
	for i, handler := range slices.Backward(handlers) {
		next := chain
		chain = func(w http.ResponseWriter, r *http.Request) error {
			state.StepID = strconv.Itoa(i)
			return handler.ServeHTTP(w, r, next)
		}
	}

	if err := chain(result.ResponseRecorder, r); err != nil {
		result.Reason = request.PlainMessage(err)
		result.WriteHeader(request.StatusOf(err))
	}

	for series, count := range state.Stats.PolicyCounters() {
		result.Counts[series.Counter+"/"+series.Label] = count
	}
	return result
}
