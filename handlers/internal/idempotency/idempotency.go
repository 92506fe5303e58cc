// Package idempotency implements the policy idempotency, which executes a repeated POST or PATCH only once.
//
//   - idempotency.go: the options, and which request is forwarded
//   - identify.go: the key, its owner, and what makes two requests the same
//   - first.go: forwarding the first request. recorder.go: copying its response
//   - repetition.go: the responses to the others
//
// Package outcomes has the records, and package effects learns whether a request may have been executed.
package idempotency

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
	"github.com/dgate-io/caddy-dgate/internal/store/outcomes"
	"github.com/dgate-io/caddy-dgate/internal/web/effects"
)

const (
	keyHeader      = "Idempotency-Key"
	replayedHeader = "Idempotent-Replayed"

	defaultTTL = 24 * time.Hour
)

// Idempotency executes a POST or PATCH with an `Idempotency-Key` at most once, and sends the stored response to its
// repetitions, on any node. Keys belong to a user. It runs after the last guard, wherever it is listed before that.
type Idempotency struct {
	// Rejects a POST or PATCH without a key, with 400. Default: false.
	Required bool `json:"required,omitempty"`

	// How long a key is remembered after its request has ended. Default: 24h.
	TTL caddy.Duration `json:"ttl,omitempty"`

	env *policy.Env
}

var _ request.LateHandler = (*Idempotency)(nil)

// Spec describes the policy idempotency.
func Spec() policy.Spec {
	return policy.Spec{
		Name:    "idempotency",
		Example: "idempotency: { required: true, ttl: 24h }",
		New: func(env *policy.Env) policy.Handler {
			return &Idempotency{TTL: caddy.Duration(defaultTTL), env: env}
		},
		Traits: policy.Traits{
			Guard:        policy.NoGuard,
			Rejects:      true,
			KeepsRequest: true,
			Exclusive:    true,
			CacheSafe:    true,
			Rehearsal:    policy.Run,
		},
	}
}

// Validate implements [caddy.Validator].
func (p *Idempotency) Validate() error {
	if time.Duration(p.TTL) < time.Second {
		return policy.OptionError("ttl", "must be at least 1s, such as 24h")
	}
	return nil
}

// MayServe tells the checks that the step serves nothing before a guard that is listed after it.
func (*Idempotency) MayServe() bool { return false }

// Concerns implements [request.LateHandler].
func (p *Idempotency) Concerns(r *http.Request) bool {
	isUnsafeToRepeat := r.Method == http.MethodPost || r.Method == http.MethodPatch
	return isUnsafeToRepeat && (p.Required || r.Header[keyHeader] != nil)
}

// ServeHTTP implements [caddyhttp.MiddlewareHandler].
func (p *Idempotency) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	// A service that a hook has chosen may have the policy too.
	hasClaim := effects.Of(r.Context()) != nil
	if hasClaim || !p.Concerns(r) {
		return next.ServeHTTP(w, r)
	}

	key, err := parseKey(r.Header[keyHeader])
	if err != nil {
		return reject(w, r, http.StatusBadRequest, err.Error())
	}
	if rehearsal.RunOf(r.Context()) != nil {
		return next.ServeHTTP(w, r)
	}

	body, err := readBody(r)
	if errors.Is(err, errBodyTooLarge) {
		return reject(w, r, http.StatusRequestEntityTooLarge, err.Error())
	}
	if err != nil {
		return err
	}

	identified := identify(r, key, body)
	identified.TTL = time.Duration(p.TTL)
	claim, earlier, err := p.claim(r, identified)
	if claim != nil {
		return serveFirst(w, r, next, claim)
	}

	request.StateOf(r).EnsureExtra().IsUnbilled = true
	if err != nil {
		return rejectAsUnavailable(w, r, err)
	}
	return serveRepetition(w, r, identified.Fingerprint, earlier)
}

// claim is [outcomes.Store.Claim] in the node's store.
func (p *Idempotency) claim(r *http.Request, req outcomes.Request) (*outcomes.Claim, *outcomes.Outcome, error) {
	store, ok := p.env.Values.Load(outcomes.ValueKey{})
	if !ok {
		return nil, nil, errors.New("this gateway has no store")
	}
	// If a client that leaves interrupted the write, the key would be taken by a request that is never forwarded.
	return store.(*outcomes.Store).Claim(context.WithoutCancel(r.Context()), req)
}

// rejectAsUnavailable responds to a request whose key could be neither claimed nor read.
func rejectAsUnavailable(w http.ResponseWriter, r *http.Request, cause error) error {
	message := "The request was not forwarded, because idempotency keys are unavailable. Try again."
	if errors.Is(cause, outcomes.ErrFull) {
		message = "The request was not forwarded, because there is no room for its idempotency key. Try again later."
	} else {
		w.Header().Set("Retry-After", "1")
	}

	err := reject(w, r, http.StatusServiceUnavailable, message)
	request.StateOf(r).Reason = fmt.Sprintf("the idempotency key cannot be stored: %v", cause)
	return err
}

// reject responds with an error whose message the client reads, even if the namespace has no error format.
func reject(w http.ResponseWriter, r *http.Request, status int, message string) error {
	state := request.StateOf(r)
	state.Reason = message
	if state.Chain.FormatsErrors(r) {
		return policy.Reject(status, "%s", message)
	}
	request.WriteProblemWith(w, r, status, message)
	return nil
}
