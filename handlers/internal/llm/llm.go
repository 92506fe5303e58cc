// Package llm implements the policy llm, for the APIs of language models.
//
// A call is a client's request to a model. An entry is a provider's model and service that can serve it.
//
// The request:
//   - llm.go: the options, and which paths are calls. options.go: validating entries, and warnings
//   - request.go: reading and rewriting a JSON body, stream_options, and how many tokens to reserve
//   - form.go: reading uploads of audio and images
//   - models.go: which models a client may name, and the list of models
//   - exchange.go: failing over between entries, reserving budgets, and what is charged, also after a timeout or if the
//     client leaves
//   - modulefetch.go: recognizing and metering the calls that modules send themselves. modulecalls.go: charging them
//   - health.go: skipping entries that do not respond, and for how long
//   - failures.go, streaks.go: the events and counters that say whether an entry works
//   - stored.go: who may use what the provider has stored
//   - errors.go: error responses in the providers' formats
//
// Counting tokens:
//   - providerresponse.go: counting before hooks change a response, and reading on after the client has left
//   - meter.go: choosing a reader for a response, and gzip. sniff.go: streams under another media type
//   - events.go: reading a stream. objectreader.go: reading a JSON response of any size
//   - readers.go: the fields in which each API reports tokens. counts.go: adding them up by model
//   - estimate.go: estimates where there are no counts
//
// Cost:
//   - price.go: prices, and the cost of tokens
//   - tiers.go: which service tiers a client may ask for, and their price factors
//   - imagetool.go: the tokens and cost of the tool image_generation
//
// Which user pays for the tokens is decided in handlers/policy/usage.go. Budgets are enforced by the policy
// rate-limit, and counted in internal/ratelimit.
package llm

import (
	"cmp"
	"net/http"
	"net/url"
	"strings"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/llmapi"
)

// LLM counts the tokens of requests to OpenAI's Chat Completions, Responses and embeddings APIs, Anthropic's Messages
// API, and compatible servers. The counts go to limits with `count: tokens`, the access log, metrics and
// `dgate-cli tail`. When the route rejects a request, it uses the provider's error format.
type LLM struct {
	// The models that clients can name; others get 404. Each has a list of entries such as
	// `{"service": "local", "model": "qwen3"}`, which are tried in order. `service` defaults to the route's, and
	// `model` to the client's. For limits with `count: cost`, an entry needs a `price` per million tokens, such as
	// `{"input": 0.25, "cached": 0.03, "output": 2, "tiers": {"priority": 2}}`. Default: any model, unchanged.
	Models map[string][]Entry `json:"models,omitempty"`

	// The largest request body. Default: 32 MiB.
	MaxBody policy.Size `json:"max_body,omitempty"`

	// Whether providers accept `stream_options`, the field that makes a Chat Completions stream report its usage. If
	// false, the field is removed from requests. An entry of `models` can override it. Default: true.
	StreamOptions *bool `json:"stream_options,omitempty"`

	// Lets clients list, read, continue and delete the responses, files, batches and other data that the provider has
	// stored, including those of other clients. Default: clients can read, continue and delete only their own
	// responses.
	AllowStored *bool `json:"allow_stored,omitempty"`

	env                 *policy.Env
	eventReporter       *request.Reporter
	health              health
	errorStreaks        streaks
	modelNamesForErrors string // the names of Models, for an error message

	entries       []Entry // those of Models, in the order of their names
	pricedEntries []Entry // those that have a price
}

const defaultMaxBody = 32 << 20

// The names of the policy's metrics.
const (
	inputTokensCounter    = "llm_input_tokens_total"    //nolint:gosec // not a credential
	cachedTokensCounter   = "llm_cached_tokens_total"   //nolint:gosec // not a credential
	outputTokensCounter   = "llm_output_tokens_total"   //nolint:gosec // not a credential
	consumerTokensCounter = "llm_consumer_tokens_total" //nolint:gosec // not a credential
	estimatesCounter      = "llm_estimates_total"
	failoversCounter      = "llm_failovers_total"
	successesCounter      = "llm_successes_total"
	throttledCounter      = "llm_throttled_total"
	streamErrorsCounter   = "llm_stream_errors_total"
)

// Spec describes the policy llm.
func Spec() policy.Spec {
	return policy.Spec{
		Name: "llm", Example: "llm: { models: { fast: [{ model: gpt-5-mini }] } }",
		New: func(env *policy.Env) policy.Handler { return &LLM{env: env} },
		Traits: policy.Traits{
			Phase:        policy.PhaseValidation,
			Guard:        policy.NoGuard,
			Rehearsal:    policy.Run, // it also runs in replays
			Exclusive:    true,       // of several llm steps, only one runs
			ReportsUsage: true,
		},
		Counters: []policy.Counter{
			{Name: inputTokensCounter, Label: "model", Help: "Input tokens, including cached ones, by model."},
			{
				Name:  cachedTokensCounter,
				Label: "model",
				Help:  "Input tokens that the provider read from its cache, by model.",
			},
			{Name: outputTokensCounter, Label: "model", Help: "Output tokens, including reasoning, by model."},
			{Name: consumerTokensCounter, Label: "consumer", Help: "Input and output tokens, by consumer or user."},
			{Name: estimatesCounter, Label: "model", Help: "Requests whose tokens were estimated, by model."},
			{
				Name:  failoversCounter,
				Label: "model",
				Help:  "Requests that moved on to the next entry, by the model that failed.",
			},
			{Name: successesCounter, Label: "entry", Help: "Successful responses of the provider, by entry."},
			{
				Name:  throttledCounter,
				Label: "entry",
				Help:  "Requests that ended with the provider's 402 or 429, by entry.",
			},
			{
				Name:  streamErrorsCounter,
				Label: "entry",
				Help:  "Responses with a 2xx status that held only an error, by entry.",
			},
		},
	}
}

// ServeHTTP implements [caddyhttp.MiddlewareHandler]. A call to a model goes to serveCall, which counts its tokens. A
// request without a body only reads, and is checked by serveRead just before it is proxied.
func (l *LLM) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	isUpgrade := r.Header["Upgrade"] != nil && !strings.EqualFold(r.Header.Get("Upgrade"), "h2c")
	if isUpgrade || r.Method == http.MethodConnect {
		return badRequest("This gateway cannot count the tokens of a WebSocket. Use HTTP requests.")
	}

	if err := l.rejectSharedData(r); err != nil {
		return err
	}

	kind := kindOf(r)
	extra := request.StateOf(r).EnsureExtra()
	// These are the IDs of the responses stored at the provider that the request reads or deletes.
	storedIDs, err := l.requestedStoredIDs(r, kind)
	if err != nil {
		return err
	}
	modelCall, err := readCall(r, kind, int64(l.MaxBody)) // nil for a request that only reads
	if err != nil {
		return err
	}

	// The hooks that this step and serveCall put into extra must not outlive the step.
	defer func() { extra.BeforeProxy, extra.BeforeModule, extra.AllModelsPriced = nil, nil, nil }()
	// The client's credentials for the gateway must not reach the provider.
	r = gateway.WithRequestEdit(r, func(out *http.Request) { extra.WithholdCredentials(out, policy.User(out)) })
	if modelCall != nil && storedIDs != nil { // only serveRead checks who owns stored responses
		return storedDataForbidden()
	}

	modules := &moduleCalls{LLM: l}
	extra.BeforeModule = modules.watch
	if modelCall != nil {
		return l.serveCall(w, r, next, modelCall, modules)
	}

	defer modules.settle(r) // a module can call a model for any request
	extra.BeforeProxy = func(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
		return l.serveRead(w, r, next, storedIDs)
	}
	return next.ServeHTTP(w, r)
}

// serveRead handles a request without a body after the later steps, which may reject or rewrite it. ids are the
// stored responses that it named before those steps.
func (l *LLM) serveRead(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler, ids []string) error {
	kind := kindOf(r)
	rewrittenIDs, idsErr := l.requestedStoredIDs(r, kind)
	pathErr := l.rejectForeignPath(r, kind)
	ownerErr := l.requireOwnership(r, append(ids, rewrittenIDs...))
	if err := cmp.Or(l.rejectSharedData(r), idsErr, pathErr, ownerErr); err != nil {
		return err
	}
	if kind == llmapi.ListsModels && l.Models != nil {
		return l.serveModels(w, r)
	}
	return next.ServeHTTP(w, r)
}

func (l *LLM) allowsForeignStored() bool { return l.AllowStored != nil && *l.AllowStored }

// kindOf classifies a request by its path, and by the paths that its route and service turn that into. If any of them
// is for stored data, so is the request. Otherwise the last path of a known kind decides.
func kindOf(r *http.Request) llmapi.Kind {
	kind := llmapi.KindOf(r.Method, r.URL.Path)
	for _, path := range upstreamPaths(r) {
		if kind != llmapi.AccessesStored {
			kind = cmp.Or(llmapi.KindOf(r.Method, path), kind)
		}
	}
	return kind
}

// upstreamPaths returns the paths at which the route's service would get a request.
func upstreamPaths(r *http.Request) (paths []string) {
	chain := request.StateOf(r).Chain
	if chain == nil || chain.Match.Route == nil || chain.Match.Route.Service == nil {
		return nil
	}

	req := chain.Match.UpstreamRequest()
	if chain.Match.SetUpstreamPath(&req, r.URL.EscapedPath()) != nil {
		return nil // the gateway refuses to forward such a path
	}
	for _, target := range req.URLs(r.URL) {
		if u, err := url.Parse(target); err == nil {
			paths = append(paths, u.Path)
		}
	}
	return paths
}

var (
	_ policy.Linter                   = (*LLM)(nil)
	_ policy.ErrorWriter              = (*LLM)(nil)
	_ lint.Linter[policy.LintContext] = (*LLM)(nil)
)
