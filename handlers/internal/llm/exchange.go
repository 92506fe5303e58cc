package llm

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	services "github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/resource/llmapi"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
)

// defaultModel stands for a model that neither the request nor the response names.
const defaultModel = "(default)"

// exchange is a call on its way through the entries of its model. A call is a client's request to a language model. An
// entry is a provider's model and service that can serve it; if one fails, the next is tried.
type exchange struct {
	*LLM
	call     *call
	state    *request.State
	service  string // the route's service
	client   *meter // counts what is written to the client
	provider providerResponse
	modules  *moduleCalls

	entry              Entry  // the entry of the last attempt
	model              string // the model that the attempt has sent
	tier               tier   // the tier that it has asked for
	imageModel         string // the model that it has named for the tool image_generation, or ""
	reachedProxy       bool   // whether the attempt has reached the proxy
	isLastAvailable    bool   // whether only skipped entries are left, so that any response beats moving on
	releaseReservation func() // ends the attempt's reservation against the budgets; may be nil
}

// serveCall tries the entries of a call until one does not fail, and charges for the call. An entry that has failed
// repeatedly is "skipped" for a while, which means that it is tried only after the others.
func (l *LLM) serveCall(
	w http.ResponseWriter, r *http.Request, next caddyhttp.Handler, c *call, modules *moduleCalls,
) error {
	x := &exchange{LLM: l, call: c, state: request.StateOf(r), provider: providerResponse{call: c}, modules: modules}
	modules.client = x
	extra := x.state.EnsureExtra()
	if extra.RouteService != nil {
		x.service = extra.RouteService.Name
	}

	c.hasPrices = len(l.pricedEntries) > 0
	entries, err := l.eligibleEntries(c, x.service)
	if err != nil {
		return err
	}

	meteredAtProvider := func() bool { return x.provider.meter != nil }
	x.client = newMeter(w, c, meteredAtProvider)

	if rehearsal.RunOf(r.Context()) == nil { // no change waits for memory
		x.provider.claimLargeEvents(r.Context(), x.state)
	}

	// The provider's request may outlive the client for a while, so that its usage can still be read.
	ctx, stop := x.provider.detachContext(gateway.WithObserver(r, x.observeProxyRequest).Context())
	defer stop()
	defer x.unreserve()
	defer l.env.Limiter.ExpectBill(r)() // a shutdown waits until the call has been charged
	defer x.chargeCall(r)               // also if the response breaks off

	extra.BeforeProxy = x.reserveBudgets
	extra.AllModelsPriced = x.recordModelIfPriced
	return x.tryEntries(ctx, r, next, entries)
}

// tryEntries sends copies of r, with the context ctx, to one entry after the other until one does not fail. It modifies
// entries.
func (x *exchange) tryEntries(ctx context.Context, r *http.Request, next caddyhttp.Handler, entries []Entry) error {
	// Health matters only if there is a choice, and a rehearsal must not affect it.
	tracksHealth := len(entries) > 1 && rehearsal.RunOf(ctx) == nil
	extra := x.state.EnsureExtra()
	budgetCount := len(extra.Budgets)

	for { // each round removes one entry, and the last never counts as failed
		i := 0
		if tracksHealth {
			i = x.claimEntry(r, entries)
			extra.FailedOver = extra.FailedOver || i > 0
			x.isLastAvailable = !x.anyAvailable(r, entries[i+1:])
		}

		isLastEntry := len(entries) == 1
		failed, err := x.tryEntry(r.Clone(ctx), next, entries[i], isLastEntry, tracksHealth)
		if !failed {
			return err
		}

		policy.Count(r, failoversCounter, x.model)
		x.unreserve()
		entries = slices.Delete(entries, i, i+1)
		extra.Budgets = extra.Budgets[:budgetCount] // drop the budgets that the failed attempt has added
	}
}

// claimEntry claims an attempt for the first entry that is not being skipped, and returns its index. If all are being
// skipped, it returns 0.
func (x *exchange) claimEntry(r *http.Request, entries []Entry) int {
	for i, e := range entries {
		if x.health.claimAttempt(x.healthKey(r, e), x.call) {
			return i
		}
	}
	return 0
}

// anyAvailable reports whether one of the entries is not being skipped.
func (x *exchange) anyAvailable(r *http.Request, entries []Entry) bool {
	return slices.ContainsFunc(entries, func(e Entry) bool { return x.health.isAvailable(x.healthKey(r, e)) })
}

// healthKey returns the key under which the health of an entry is tracked.
func (x *exchange) healthKey(r *http.Request, entry Entry) entryKey {
	return entryKey{
		namespace: x.state.Namespace,
		service:   cmp.Or(entry.Service, x.service),
		model:     entry.Model,
		canary:    overlay.ViewOf(r.Context()).SeesChanges(),
	}
}

// tryEntry sends out, a copy of the request, to an entry. failed is true if the next entry should be tried, which is
// never so for the last entry. If tracksHealth is true, tryEntry records whether the entry has worked.
func (x *exchange) tryEntry(
	out *http.Request, next caddyhttp.Handler, entry Entry, isLastEntry, tracksHealth bool,
) (failed bool, err error) {
	attempt := policy.Attempt{Service: entry.Service, Last: isLastEntry, Observe: x.provider.meterResponse}
	if !tracksHealth {
		return x.sendToEntry(out, next, entry, attempt)
	}

	healthKey := x.healthKey(out, entry)
	earlierFault := x.state.LastFault // the last upstream failure so far; a later one belongs to this attempt
	began := time.Now()
	attempt.Observe = func(res *http.Response) {
		x.health.recordResponse(healthKey)
		x.provider.meterResponse(res)
	}
	defer func() { // also if the response is aborted with a panic
		fault := x.state.LastFault
		noResponse := x.provider.meter == nil && out.Context().Err() == nil
		newFailure := fault != earlierFault && fault != nil && fault.Err != nil
		x.health.recordAttempt(healthKey, x.call, began, noResponse && newFailure)
		if failed { // the failover hides this from the client
			x.reportEntry(out, failoverCause(fault, earlierFault))
		}
	}()
	return x.sendToEntry(out, next, entry, attempt)
}

// sendToEntry makes entry the current one, adapts out to it and passes out on. Its results are those of
// [exchange.tryEntry].
func (x *exchange) sendToEntry(
	out *http.Request, next caddyhttp.Handler, entry Entry, attempt policy.Attempt,
) (failed bool, err error) {
	x.entry = entry
	x.model = entry.Model
	x.restrictTierHeaders(out.Header)
	x.tier = x.outgoingTier(out.Header, nil)
	x.reachedProxy = false
	x.state.EnsureExtra().Service = entry.Service

	// A service's budget that comes before llm in the chain can be checked only now that the service is known.
	// Reserving no tokens and no cost just checks it.
	if x.releaseReservation, err = x.state.Reserve(out.Context(), 0, 0); err != nil {
		return false, err
	}

	body, err := x.bodyFor(entry)
	if err != nil {
		return false, err
	}
	x.imageModel = ""
	if x.call.hasPrices && len(x.call.modelMentions) > 1 { // the first is the request's own model
		x.imageModel = imageToolModel(body)
	}

	x.call.prepareRequest(out, body)
	defer x.chargeIfTimedOut(out, x.state.LastFault)
	attempt.FailsWhenUnavailable = !x.isLastAvailable
	return policy.TryService(x.client, out, next, attempt)
}

// bodyFor returns the body of the call with the model names and the stream options for an entry.
func (x *exchange) bodyFor(entry Entry) ([]byte, error) {
	body := x.call.renameModels(func(name string) string {
		if name == x.call.model {
			return entry.Model
		}
		return x.resolveModel(name, entry, x.service)
	})
	streamOptions := *cmp.Or(entry.StreamOptions, x.StreamOptions, new(true))
	return x.call.setStreamOptions(body, streamOptions)
}

// chargeIfTimedOut charges the input of an attempt that was sent but got no response in time, because the provider has
// probably processed it. earlier is the last fault before the attempt.
func (x *exchange) chargeIfTimedOut(r *http.Request, earlier *services.Fault) {
	fault := x.state.LastFault
	timedOut := fault != earlier && fault != nil && fault.ResponseOverdue
	if timedOut && x.call.kind != llmapi.UsuallyFree {
		x.reachedProxy = false // so that it is not charged again if the client has left too
		x.chargeInput(r)
	}
}

// chargeInput charges the estimated input of a call that has no response.
func (x *exchange) chargeInput(r *http.Request) {
	input := policy.Usage{Model: cmp.Or(x.model, defaultModel), Input: x.call.inputEstimate, Estimated: true}
	x.charge(r, usage{Usage: input}, x.priceOf(x.model).tierFactor(x.tier, tier{}))
}

// reserveBudgets reserves the most that the call may use in each of its budgets. Before that, it rejects a call that
// refers to objects which the provider stores for another user, such as a conversation. It runs after the last step,
// when the user and all budgets are known.
func (x *exchange) reserveBudgets(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	err := x.rejectForeignObjects(r)
	if err != nil {
		return err
	}

	x.unreserve()
	tokens := x.call.tokenReservation
	worstCase := usage{
		Input:  min(x.call.inputEstimate, tokens),
		Output: tokens - x.call.inputEstimate,
	}
	price := x.priceOf(x.model)
	cost := price.cost(worstCase) * price.tierFactor(x.tier, tier{}) // no response names a tier yet
	if x.releaseReservation, err = x.state.Reserve(r.Context(), tokens, cost); err != nil {
		return err
	}

	return next.ServeHTTP(w, r)
}

// rejectForeignObjects rejects a call whose path or body refers to objects that the provider stores for another user,
// unless the step allows that.
func (x *exchange) rejectForeignObjects(r *http.Request) error {
	body := x.call.originalBody.Load()
	if body == nil || x.allowsForeignStored() {
		return nil
	}

	const topLevel = 0 // the depth within the body
	pathErr := x.rejectForeignPath(r, x.call.kind)
	bodyErr := x.rejectForeignReferences(gjson.ParseBytes(*body), x.objectOwnerOf(r), topLevel)
	return cmp.Or(pathErr, bodyErr)
}

// unreserve ends the reservation of the current attempt, if there is one.
func (x *exchange) unreserve() {
	if x.releaseReservation != nil {
		x.releaseReservation()
		x.releaseReservation = nil
	}
}

// observeProxyRequest records the model and tier of a request that is about to be proxied, which a step or hook may
// have changed. If the entry is the last available one, it also stops any status from causing a retry.
func (x *exchange) observeProxyRequest(_ gateway.Copier, r *http.Request) (done func()) {
	if x.isLastAvailable {
		x.state.EnsureExtra().RetryOn = nil
	}

	body := replacedBody(r)
	x.reachedProxy = true
	x.model = x.modelIn(body)
	x.tier = x.outgoingTier(r.Header, body)
	if x.call.hasPrices && body != nil {
		x.imageModel = imageToolModel(body)
	}
	return func() {}
}

// replacedBody returns the body of an outgoing request if a step or hook has replaced it, or else nil.
func replacedBody(r *http.Request) []byte {
	if r.GetBody == nil {
		return nil
	}

	body, err := r.GetBody()
	if _, unchanged := body.(*bodyReader); err != nil || unchanged {
		return nil
	}
	data, _ := io.ReadAll(body) // it is in memory
	return data
}

// modelIn returns the model in a request body, or else that of the entry. body may be nil.
func (x *exchange) modelIn(body []byte) string {
	if name := gjson.GetBytes(body, "model").Str; isValidModelName(name) {
		return name
	}
	return x.entry.Model
}

// chargeCall runs when a call has ended. It records whether the entry has worked and which user owns the objects that
// the provider has stored, and charges the tokens if the provider may charge for them.
func (x *exchange) chargeCall(r *http.Request) {
	providerMeter := x.provider.end() // the meter of the provider's response, or nil if there was none
	x.client.end()
	x.reportResponse(r, providerMeter)
	x.recordObjectOwner(r, providerMeter)

	modulesAreCharged := x.modules.settle(r)
	counts := &cmp.Or(providerMeter, x.client).counts
	if providerMeter != nil || modulesAreCharged {
		x.recordStreamError(counts)
	}
	if providerMeter == nil && modulesAreCharged { // a module's response only repeats the usage of its calls
		return
	}

	usages := counts.usageByModel(x.call)
	if usages == nil { // an error response without counts
		return
	}
	if !x.isChargeable(r, providerMeter, usages[0].Estimated) {
		return
	}

	// Without a list of models, clients may name any. No provider has confirmed this name, so the call is charged to
	// a catch-all model, and cannot add a name to the metrics and totals.
	if providerMeter == nil && usages[0].Estimated && x.Models == nil {
		x.model = policy.OtherLabel
	}
	x.chargeUsages(r, usages, counts)
}

// recordObjectOwner records that the request's user owns the objects that the provider has stored, such as files.
// providerMeter is nil if no provider has responded.
func (x *exchange) recordObjectOwner(r *http.Request, providerMeter *meter) {
	user := x.objectOwnerOf(r).name
	if providerMeter == nil || user == "" || rehearsal.RunOf(r.Context()) != nil {
		return
	}
	x.env.Limiter.AddOwner(x.state.Namespace, user, providerMeter.counts.stored.all())
}

// isChargeable reports whether the tokens of a call that has ended are charged. providerMeter is nil if no provider has
// responded, and estimated says that the response has not reported its tokens.
func (x *exchange) isChargeable(r *http.Request, providerMeter *meter, estimated bool) bool {
	switch {
	case providerMeter == nil && x.state.EnsureExtra().IsUnbilled: // the policy idempotency has repeated a response
		return false
	case providerMeter != nil && providerMeter.countsReader == nil: // the provider's status was not 2xx
		return false
	case estimated && x.call.kind == llmapi.UsuallyFree: // it uses no tokens unless it reports some
		return false
	case estimated && providerMeter == nil:
		// An estimate is charged only if a provider may have worked on the call. So a module that responds itself is
		// charged only what it reports.
		return x.clientLeftAfterSend(r)
	}
	return true
}

// chargeUsages charges the usage of the request's own model, which comes first, that of its tools, and the images in
// counts.
func (x *exchange) chargeUsages(r *http.Request, usages []usage, counts *responseCounts) {
	// The service tier, such as priority, changes only the price of the request's own model. Tools run other models, at
	// their ordinary prices.
	primary := usages[0]
	tools := usages[1:]
	primary.Model = cmp.Or(x.model, counts.model, defaultModel)
	x.charge(r, primary, x.priceOf(primary.Model).tierFactor(x.tier, counts.tier))
	for _, u := range tools {
		x.charge(r, u, 1) // no tier factor
	}
	if images := counts.imageTokens(); images != (tokenCounts{}) {
		x.state.ChargeCost(r.Context(), x.imageCost(images))
	}

	x.state.EnsureExtra().Usage.Model = primary.Model // and not that of an earlier attempt
}

// clientLeftAfterSend reports whether the client has left without a response after its request was sent to a provider,
// which may charge for it all the same.
func (x *exchange) clientLeftAfterSend(r *http.Request) bool {
	leftEarly := !x.client.responded() && r.Context().Err() != nil
	return leftEarly && x.reachedProxy && policy.Proxied(r)
}

// charge adds the tokens of one model to the budgets of the current attempt, the totals, the access log and the
// metrics. tierFactor multiplies their cost.
func (x *exchange) charge(r *http.Request, u usage, tierFactor float64) {
	x.env.ReportUsage(r, u.Usage)
	if p := x.priceOf(u.Model); p != nil {
		x.state.ChargeCost(r.Context(), p.cost(u)*tierFactor)
	}

	policy.Add(r, inputTokensCounter, u.Model, u.Input)
	policy.Add(r, cachedTokensCounter, u.Model, u.Cached)
	policy.Add(r, outputTokensCounter, u.Model, u.Output)
	if user := policy.User(r); user != "" {
		policy.Add(r, consumerTokensCounter, user, u.Input+u.Output)
	}
	if u.Estimated {
		policy.Count(r, estimatesCounter, u.Model)
	}
}
