package rollout

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"sync"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// attemptLog has the attempts at upstreams that a request has caused.
type attemptLog struct {
	mu         sync.Mutex
	lastStatus map[string]int  // by the name of the service
	counted    map[string]bool // the changes for which attempts have been counted
}

// watchAttempts returns a context whose attempts are counted.
func (req *Request) watchAttempts(ctx context.Context) context.Context {
	req.attempts = &attemptLog{lastStatus: map[string]int{}, counted: map[string]bool{}}
	return upstream.WithWitness(ctx, req.countAttempt)
}

// countAttempt counts an attempt for the changes of its service and of that service's credentials. It does so at once,
// because a mirror or a background task may outlast the request.
func (req *Request) countAttempt(reply upstream.Reply) {
	// This view serves no request. It only finds the changes that these resources belong to, so either side would do.
	view := req.candidate.Overlay.View(overlay.Baseline)
	view.RecordUse(reply.Service.Key())
	view.RecordUse(upstream.CredentialKeys(reply.Service)...)

	status := reply.Status
	if req.expectsFromUpstream(status) {
		status = http.StatusOK
	}

	req.attempts.mu.Lock()
	defer req.attempts.mu.Unlock()
	req.attempts.lastStatus[reply.Service.Name] = status

	for _, i := range view.UsedChangePositions() {
		change := req.candidate.Record.Changes[i]
		trial := candidate.Trial{Attempts: req.evidenceOf(status)}
		if change.Kind == "service" && req.tallyEntry.InCanary && reply.URLIndex >= 0 {
			trial.URLs = map[int]candidate.ResultCounts{reply.URLIndex: trial.Attempts.Canary}
		}
		if change.Kind == "service" && change.Action == adminapi.Deleted && reply.CalledByName {
			trial.Callers = req.rehearsedRoute()
		}

		req.candidate.Tally.CountTrial(change.Name(), trial)
		req.attempts.counted[change.Name()] = true
	}
}

// rehearsedRoute returns the route that would serve a rehearsed request, for [candidate.Trial.Callers]. A canary adds
// none, because the routes that it awaits would then grow while it waits.
func (req *Request) rehearsedRoute() map[string]bool {
	match := req.candidateMatch.Match
	if req.candidate.Record.Mode != candidate.Rehearsal || match.Route == nil {
		return nil
	}
	return map[string]bool{routeName(match): true}
}

// expectsFromUpstream is [Request.isExpected] for the status of an attempt.
func (req *Request) expectsFromUpstream(status int) bool {
	record := req.candidate.Record
	return record.Expected != nil && record.Expects(req.usedResourceNames(), status, !req.hasHooks())
}

// evidenceOf returns one result, in the group of the request.
func (req *Request) evidenceOf(status int) candidate.Evidence {
	if req.tallyEntry.InCanary {
		return candidate.Evidence{Canary: candidate.ResultOf(status)}
	}
	return candidate.Evidence{Live: candidate.ResultOf(status)}
}

// countTrials counts a request that has ended, for its routes and for the changes that it has used.
func (req *Request) countTrials(status int, state *request.State) {
	if !req.affected() {
		return
	}

	status = req.judgedStatus(status, state)
	service := state.CalledService()
	if match := req.candidateMatch.Match; match.Route != nil {
		service = cmp.Or(service, match.Names().Service)
	}

	kinds := map[string]string{} // by the name of the resource
	for _, name := range req.routeNames() {
		kinds[name] = "route"
	}
	for _, i := range req.reachableChanges() {
		change := req.candidate.Record.Changes[i]
		kinds[change.Name()] = change.Kind
	}
	used := req.usedResourceNames()

	log := req.attempts
	log.mu.Lock()
	defer log.mu.Unlock()
	for name, kind := range kinds {
		attempt := 0 // the status that tests the resource, if any
		switch {
		case log.counted[name]:
		case kind == "secret" && slices.Contains(used, name):
			// A module has read it, and may have used it without any service, as for a signature.
			attempt = max(log.worstStatus(), status)
		case kind == "service" || kind == "secret":
			// Only its own attempts test it. But the service that it replaces is its baseline.
			if !req.tallyEntry.InCanary {
				attempt = log.lastStatus[service]
			}
		default:
			attempt = log.statusFor(kind, service, status)
		}

		trial := candidate.Trial{Responses: req.evidenceOf(status)}
		switch {
		case attempt == 0 || req.tallyEntry.CacheHit: // no test
		case len(log.lastStatus) == 0:
			trial.Local = req.evidenceOf(attempt)
		default:
			trial.Attempts = req.evidenceOf(attempt)
		}
		req.candidate.Tally.CountTrial(name, trial)
	}
}

// wasRedirected reports whether an upstream has redirected the request.
func wasRedirected(status int, state *request.State) bool {
	isRedirect := status/100 == 3 && status != http.StatusNotModified
	return isRedirect && state.CalledService() != ""
}

// judgedStatus returns a status of the class as which a canary judges the client's response.
func (req *Request) judgedStatus(status int, state *request.State) int {
	switch {
	case req.tallyEntry.HasExpectedResponse:
		return http.StatusOK
	case isFailure(state.FinalOutcome, status):
		return http.StatusInternalServerError
	case status < http.StatusBadRequest && !wasRedirected(status, state):
		return http.StatusOK
	}
	return status
}

// statusFor returns the status that tests a route, namespace or module, or 0 if the request is no test, as after a
// cache hit. service is where the route leads, or "".
func (log *attemptLog) statusFor(kind, service string, clientStatus int) int {
	switch {
	case service == "" && kind != "namespace": // a module responds, with or without the help of services
		return cmp.Or(log.worstStatus(), clientStatus)
	case kind == "module" && log.lastStatus[service] != 0: // it may have called other services too
		return log.worstStatus()
	}
	return log.lastStatus[service]
}

// worstStatus returns the highest among the last statuses of the services, or 0 if there was no attempt.
func (log *attemptLog) worstStatus() (worst int) {
	for _, status := range log.lastStatus {
		worst = max(worst, status)
	}
	return worst
}
