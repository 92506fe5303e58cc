package rollout

import (
	"net/http"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/js/host/storage"
)

// beginWithToken is the end of [Begin] for a request that has the canary's token. The canary serves it, but the judge
// must not learn of it: a test would satisfy an awaited change, or abort the canary with the errors that it provokes.
// So the request is not registered, and nothing observes its attempts or its WebSocket.
func (req *Request) beginWithToken(r *http.Request, state *request.State) (MatchResult, *Request) {
	req.candidate.Tally.CountTokenRequest()
	if !req.rerouted && !req.candidate.MayAffectIndirectly(req.live.Match) {
		caller := storage.Caller{Canary: req.candidate.Record.ID, HasToken: true}
		*r = *r.WithContext(caller.AddToContext(r.Context()))
		return req.live, nil
	}

	req.hasToken = true
	req.tallyEntry.InCanary = true
	ctx := req.beginInCanary(r.Context(), state)
	*r = *r.WithContext(req.view.AttachTo(ctx)) // in place, as the replacer has a pointer to r

	req.countTokenIfAffected()
	return req.candidateMatch, req
}

// countTokenIfAffected counts a request with the token, once, as soon as it is known that the changes affect it. Its
// end would be too late, because a test may leave a stream open.
func (req *Request) countTokenIfAffected() {
	if !req.hasToken || !req.affected() {
		return
	}
	if wasCounted := req.tokenCounted.Swap(true); !wasCounted {
		req.candidate.Tally.CountTokenAffected()
	}
}

// EndWithToken counts the outcome of a request with the token of a canary, also if the changes have not affected it.
func EndWithToken(canary *gateway.Candidate, status int, state *request.State) {
	if isFailure(state.FinalOutcome, status) {
		canary.Tally.CountTokenFailed()
	}
}
