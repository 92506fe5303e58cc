package llm

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"sync"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	services "github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource/llmapi"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// moduleFetch meters the calls among the requests that one module sends. It has copies of what it needs from the
// client's request, because it runs on other goroutines.
type moduleFetch struct {
	*moduleCalls
	routeService string // "" if the route has none
	entry        Entry  // of the attempt in which the module runs
	clientTier   tier
	clientPath   string
	clientKind   llmapi.Kind      // of the client's call, which also depends on how the route rewrites clientPath
	costBudgets  []request.Budget // those that the request has passed so far
	claims       *memory.Claim    // the model for the claims of bodies
}

type sendFunc = func(*http.Request) (*http.Response, error)

// watch returns a copy of r for a module that is about to run, whose calls are then metered.
func (m *moduleCalls) watch(r *http.Request) *http.Request {
	m.isWatched = true
	state := request.StateOf(r)
	extra := state.EnsureExtra()

	f := &moduleFetch{moduleCalls: m, claims: state.NewClaim(r.Context(), "llm")}
	if extra.RouteService != nil {
		f.routeService = extra.RouteService.Name
	}
	if x := m.client; x != nil {
		f.entry = x.entry
		f.clientTier = x.call.tier
		f.clientPath = r.URL.Path
		f.clientKind = x.call.kind
	}
	for _, budget := range extra.Budgets {
		if budget.Count == ratelimit.Cost {
			f.costBudgets = append(f.costBudgets, budget)
		}
	}
	return r.WithContext(fetch.WithInterceptor(r.Context(), f.roundTrip))
}

// roundTrip is a [fetch.Interceptor].
func (f *moduleFetch) roundTrip(r *http.Request, service string, send sendFunc) (*http.Response, error) {
	toProvider := f.isProvider(service)
	kind := llmapi.KindOf(r.Method, r.URL.Path)
	switch {
	case toProvider && r.URL.Path == f.clientPath:
		kind = f.clientKind
	case modelInPath(r) != "":
		kind = llmapi.Generates
	}

	mayUseTokens := kind != llmapi.AccessesStored && (toProvider || kind != llmapi.Other)
	hasBody := r.Body != nil && r.Body != http.NoBody
	if r.Method != http.MethodPost || !hasBody || !mayUseTokens {
		return send(r)
	}

	// The body is in memory until the response begins.
	untilResponse, release := context.WithCancel(r.Context())
	defer release()
	out := r.Clone(r.Context())
	body, err := f.bufferBody(untilResponse, out)
	if err != nil {
		return nil, err
	}

	c, err := f.newCall(out, body, service, kind)
	switch {
	case err != nil:
		_ = r.Body.Close() // as a round tripper must
		return f.refusal(r, err), nil
	case c == nil:
		return send(out)
	}
	return f.sendCall(c, out, send)
}

// geminiCall matches the path of a call to Gemini's own API, at Google or Vertex AI.
var geminiCall = regexp.MustCompile(`/models/([\w.@-]{1,200}):(?:generate|streamGenerate)Content$`)

// modelInPath returns the model that the path of a call names, or "".
func modelInPath(r *http.Request) string {
	if match := geminiCall.FindStringSubmatch(r.URL.Path); match != nil {
		return match[1]
	}
	return ""
}

// isProvider reports whether a service is the route's, or that of an entry. service may be "".
func (f *moduleFetch) isProvider(service string) bool {
	isOfEntry := slices.ContainsFunc(f.entries, func(e Entry) bool { return e.Service == service })
	return service != "" && (service == f.routeService || isOfEntry)
}

// bufferBody returns the body of r, and leaves it in r to be sent. It returns nil for a body that is far too large for
// a call, even if a module has added to the client's.
func (f *moduleFetch) bufferBody(lifetime context.Context, r *http.Request) ([]byte, error) {
	claim := f.claims.Sibling()
	claim.Lifetime = lifetime
	limit := 2 * max(int64(f.MaxBody), defaultMaxBody)
	original := r.Body

	body, err := memory.ReadAll(claim.Reader(io.LimitReader(original, limit)), r.ContentLength)
	if err == nil && int64(len(body)) == limit {
		r.Body = readCloser{io.MultiReader(&bodyReader{body}, original), original}
		return nil, nil
	}

	_ = original.Close() // reading has reported any relevant error
	r.Body = &bodyReader{body}
	return body, err
}

type readCloser struct {
	io.Reader
	io.Closer
}

// newCall returns the call that a request makes, or nil if it makes none. The error is a rejection of a call that could
// not be charged.
func (f *moduleFetch) newCall(r *http.Request, body []byte, service string, kind llmapi.Kind) (*moduleCall, error) {
	toProvider := f.isProvider(service)
	isFree := kind == llmapi.UsuallyFree
	if kind == llmapi.Other {
		kind = llmapi.UsuallyFree // an unknown endpoint is charged only for what it reports
	}

	// Without its context, the request does not lead to the state of the client's.
	parsed, err := parseCall(r.WithContext(context.Background()), kind, body)
	if err == nil {
		parsed.model = cmp.Or(modelInPath(r), parsed.model)
	}
	switch {
	case err != nil && toProvider && kind != llmapi.UsuallyFree:
		return nil, err
	case err != nil, parsed.model == "" && !toProvider:
		return nil, nil //nolint:nilerr // it is no call
	}

	c := &moduleCall{
		exchange:    &exchange{LLM: f.LLM, call: parsed, provider: providerResponse{call: parsed}, model: parsed.model},
		destination: service,
		// If the route has no service, it is the module that knows the provider.
		toProvider: toProvider || cmp.Or(f.entry.Service, f.routeService) == "",
	}
	if !isFree {
		c.model = cmp.Or(c.model, f.entry.Model) // as for a deployment of Azure, which has one model
	}

	c.service = cmp.Or(f.routeService, service)
	isListed := f.selectEntry(c, toProvider)
	if !isListed && !c.toProvider {
		return nil, nil // a model of its own, whose price the step does not know
	}

	c.describe(r.Header, body, f.clientTier)
	if !isFree && f.hasCostBudget(c) && !c.canPrice(c.model, body) {
		return nil, policy.Reject(http.StatusForbidden,
			"a cost budget applies, but a module has called a model or tier without a price: "+
				"the gateway needs one for %.200q in llm.models", c.model)
	}
	return c, nil
}

// selectEntry sets the entry of a call, and reports whether the step lists its model. If matchesService is true, only
// the entries of the call's destination count.
func (f *moduleFetch) selectEntry(c *moduleCall, matchesService bool) (isListed bool) {
	for _, e := range slices.Concat([]Entry{f.entry}, f.entries) {
		sameService := cmp.Or(e.Service, f.routeService) == c.destination
		if e.Model == c.model && (sameService || !matchesService) {
			c.entry = e
			return true
		}
	}

	// The name may come from the client, so it must not get into events and metrics.
	c.entry = Entry{Service: c.destination, Model: policy.OtherLabel}
	return f.Models == nil
}

// describe records what else the cost of a call depends on.
func (c *moduleCall) describe(header http.Header, body []byte, clientTier tier) {
	c.call.renameModels(func(name string) string { return name }) // only to find the models of tools
	c.call.hasPrices = len(c.pricedEntries) > 0
	c.call.tier = clientTier
	c.tier = c.outgoingTier(header, body)
	if c.call.hasPrices {
		c.imageModel = imageToolModel(body)
	}
}

// hasCostBudget reports whether a call is charged to a cost budget.
func (f *moduleFetch) hasCostBudget(c *moduleCall) bool {
	return slices.ContainsFunc(f.costBudgets, func(b request.Budget) bool {
		return b.Service == "" || b.Service == c.destination || !f.isProvider(c.destination)
	})
}

// refusal returns a rejection as the provider would send it, so that a module can pass it on to the client.
func (f *moduleFetch) refusal(r *http.Request, err error) *http.Response {
	var body bytes.Buffer
	w := &httpwriter.Recorder{Discard: httpwriter.Discard{}, Body: &body}
	f.WriteError(w, r, request.StatusOf(err), request.PlainMessage(err))
	return &http.Response{
		StatusCode:    w.Status,
		Status:        strconv.Itoa(w.Status) + " " + http.StatusText(w.Status),
		Header:        w.SentHeader,
		Body:          io.NopCloser(&body),
		ContentLength: int64(body.Len()),
		Request:       r,
	}
}

// sendCall sends a call, and has it charged when its response has ended.
func (f *moduleFetch) sendCall(c *moduleCall, r *http.Request, send sendFunc) (*http.Response, error) {
	if err := c.askForUsage(r); err != nil {
		return nil, err
	}

	c.billed = f.env.Limiter.ExpectBill(r)
	// The provider's request may outlive the module's for a while, so that its usage can still be read.
	ctx, stop := c.provider.detachContext(r.Context())
	res, err := send(r.WithContext(ctx))
	if err != nil {
		stop()
		_, c.wasAbandoned = errors.AsType[services.AbandonedError](err)
		f.end(c, false /* hasBegun */)
		return nil, err
	}

	c.call.eventClaims = f.claims.Sibling()
	c.call.eventClaims.Lifetime, c.provider.cancelClaims = context.WithCancel(r.Context())
	c.provider.meterResponse(res)
	isSuccess := c.provider.meter.countsReader != nil
	if isSuccess {
		f.begin()
	} else {
		f.end(c, false /* hasBegun */)
	}

	body := res.Body
	closeBody := sync.OnceValue(func() error {
		defer stop()
		err := body.Close()
		if isSuccess {
			c.provider.end()
			f.end(c, true /* hasBegun */)
		}
		return err
	})
	// A module need not read or close a response.
	context.AfterFunc(r.Context(), func() { _ = closeBody() })
	res.Body = readCloser{body, closerFunc(closeBody)}
	return res, nil
}

type closerFunc func() error

// Close implements [io.Closer].
func (f closerFunc) Close() error { return f() }

// askForUsage makes the request of a call ask for a usage chunk, if its stream of Chat Completions would lack one.
func (c *moduleCall) askForUsage(r *http.Request) error {
	providerAccepts := *cmp.Or(c.entry.StreamOptions, c.StreamOptions, new(true))
	if !c.call.lacksUsage || !c.toProvider || !providerAccepts || lastPathSegment(r) != "completions" {
		return nil
	}

	body, err := c.call.setStreamOptions(*c.call.originalBody.Load(), providerAccepts)
	if err != nil {
		return err
	}
	c.call.setBody(r, body)
	return nil
}
