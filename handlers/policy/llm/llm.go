// Package llm implements the policy llm, for the APIs of language models. It uses only the public policy interface.
package llm

import (
	"cmp"
	"net/http"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
)

// LLM counts the tokens of requests to OpenAI's Chat Completions, Responses and embeddings APIs, Anthropic's Messages
// API, and compatible servers. The counts go to limits with `count: tokens`, the access log, metrics and tail. The
// route's rejections get the provider's error format.
type LLM struct {
	// The models that clients can name; others get 404. Each has a list of entries such as
	// `{"service": "local", "model": "qwen3"}`, which are tried in order. `service` defaults to the route's, and `model`
	// to the client's. Default: any model, unchanged.
	Models map[string][]Entry `json:"models,omitempty"`

	// The largest request body. Default: 32 MiB.
	MaxBody policy.Size `json:"max_body,omitempty"`

	env   *policy.Env
	names string // of Models, for an error message
}

const defaultMaxBody = 32 << 20

// The counters.
const (
	inputTokens    = "llm_input_tokens_total"    //nolint:gosec // not a credential
	cachedTokens   = "llm_cached_tokens_total"   //nolint:gosec // not a credential
	outputTokens   = "llm_output_tokens_total"   //nolint:gosec // not a credential
	consumerTokens = "llm_consumer_tokens_total" //nolint:gosec // not a credential
	estimates      = "llm_estimates_total"
	failovers      = "llm_failovers_total"
)

// Spec describes the policy llm.
func Spec() policy.Spec {
	return policy.Spec{
		Name: "llm", Example: "llm: { models: { fast: [{ model: gpt-5-mini }] } }",
		New: func(env *policy.Env) policy.Handler { return &LLM{env: env} },
		Traits: policy.Traits{
			Phase: policy.PhaseValidation, Guard: policy.NoGuard, Rehearsal: policy.Run, Exclusive: true, ReportsUsage: true,
		},
		Counters: []policy.Counter{
			{Name: inputTokens, Label: "model", Help: "Input tokens, including cached ones, by model."},
			{Name: cachedTokens, Label: "model", Help: "Input tokens that the provider read from its cache, by model."},
			{Name: outputTokens, Label: "model", Help: "Output tokens, including reasoning, by model."},
			{Name: consumerTokens, Label: "consumer", Help: "Input and output tokens, by consumer or user."},
			{Name: estimates, Label: "model", Help: "Requests whose tokens were estimated, by model."},
			{Name: failovers, Label: "model", Help: "Requests that moved on to the next entry, by the model that failed."},
		},
	}
}

// ServeHTTP implements [caddyhttp.MiddlewareHandler].
func (l *LLM) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	c, err := readCall(r, int64(l.MaxBody))
	if err != nil {
		return err
	}
	if c == nil { // such as GET /v1/models
		return next.ServeHTTP(w, r)
	}
	entries := l.Models[c.model]
	if l.Models == nil {
		entries = []Entry{{Model: c.model}}
	} else if entries == nil {
		return policy.Reject(http.StatusNotFound, "The model %q is not available. Use one of: %s.", c.model, l.names)
	}

	if l.Models != nil && c.choosesModel != "" {
		return invalid("This gateway selects the model by the member model only. Remove %s.", c.choosesModel)
	}

	provider, model := &upstream{call: c}, ""
	client := newMeter(w, c, func() bool { return provider.meter != nil })
	ctx, release := provider.detach(r.Context())
	defer release()
	defer func() { l.report(r, client, provider.end(), model) }() // also if the response breaks off
	for i, entry := range entries {
		model = entry.Model
		out, err := c.request(r.Clone(ctx), model)
		if err != nil {
			return err
		}
		attempt := policy.Attempt{Service: entry.Service, Last: i == len(entries)-1, Observe: provider.observe}
		if failed, err := policy.TryService(client, out, next, attempt); !failed {
			return err
		}
		policy.Count(r, failovers, model)
	}
	return nil // the last entry does not fail over
}

// report reports the tokens of a request if the provider may charge for them. provider is nil if none has responded.
func (l *LLM) report(r *http.Request, client, provider *meter, model string) {
	client.end()
	m := cmp.Or(provider, client)
	u := m.counts.usage(m.call)
	switch {
	case provider != nil && provider.reader == nil, u.Estimated && m.call.free:
		return
	case provider != nil, !u.Estimated: // a module that responds is charged only what it reports
	case client.responded() || r.Context().Err() == nil || !policy.Proxied(r):
		return
	case l.Models == nil: // the client has left before any provider has confirmed the name
		model = ""
	}
	u.Model = cmp.Or(model, policy.OtherLabel)
	l.env.ReportUsage(r, u)
	policy.Add(r, inputTokens, u.Model, u.Input)
	policy.Add(r, cachedTokens, u.Model, u.Cached)
	policy.Add(r, outputTokens, u.Model, u.Output)
	if user := policy.User(r); user != "" {
		policy.Add(r, consumerTokens, user, u.Input+u.Output)
	}
	if u.Estimated {
		policy.Count(r, estimates, u.Model)
	}
}
