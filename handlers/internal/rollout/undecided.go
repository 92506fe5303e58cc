package rollout

import (
	"net/http"
	"reflect"
	"slices"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// cachePolicy does not run in replays, although it decides which requests reach modules and upstreams.
const cachePolicy = "cache"

// whyUndecided is for a request whose two replays agree: live, against the routes in use, and cand, against those of
// the candidate, the change under test. It returns the reason why that agreement does not prove that the request would
// be handled as before, or "" if it does.
func (c *comparison) whyUndecided(live, cand *outcome) string {
	isCache := func(s resource.Step) bool { return s.Policy == cachePolicy }
	liveHasCache := len(selectSteps(c.live.Match, isCache)) > 0
	// If a policy of the candidate responds before any hook has run, a new cache makes no difference.
	rejectedAnyway := cand.respondingPolicy != "" && len(cand.hooksRun) == 0

	switch {
	case cand.asksForOtherForm:
		return "the upstream request asks for another encoding, range or condition than the live response has"
	case live.lacksRecordedResponse != cand.lacksRecordedResponse:
		return "the upstream's response is not known"
	case cand.changedService != "":
		return "the change may alter how a module's calls reach the service " + cand.changedService

	// A replay that pretends that stored values have expired need not reproduce the live status.
	case c.isStorageKeyExpired == nil && !c.replayReproducesStatus(live.status, liveHasCache):
		return "the replay did not reproduce the live status"
	case !sameCaching(c.live.Match, c.cand.Match) && (liveHasCache || !rejectedAnyway):
		return "the change alters the policy cache, which a rehearsal does not run"
	case cand.lacksRecordedResponse && !c.sameResponsePath(cand):
		return "the live request did not reach the upstream, as after a cache hit, so changed response handling did not run"
	case cand.lacksResponseBody && !c.sameBodySteps(live, cand):
		return "a changed step may process a response body that was not read completely, or is larger than 256 KiB"
	}
	return ""
}

// replayReproducesStatus reports whether the replay of the live table explains the status that the client got.
func (c *comparison) replayReproducesStatus(replayStatus int, hasCache bool) bool {
	switch c.clientStatus {
	case replayStatus, httpmsg.StatusClientClosed:
		return true
	case http.StatusNotModified, http.StatusPartialContent, http.StatusPreconditionFailed,
		http.StatusRequestedRangeNotSatisfiable:
		return hasCache // a cache derives these from a complete response
	}
	return false
}

// sameResponsePath reports whether the same response of the upstream would become the same response to the client.
func (c *comparison) sameResponsePath(cand *outcome) bool {
	editsResponses := func(s resource.Step) bool {
		spec, ok := policy.Lookup(s.Policy)
		return !ok || spec.Traits.Phase == policy.PhaseAny || spec.Traits.Phase == policy.PhaseCORS
	}

	sameHandling := c.live.Match.RunsSameModules(c.cand.Match) &&
		reflect.DeepEqual(selectSteps(c.live.Match, editsResponses), selectSteps(c.cand.Match, editsResponses))
	if !sameHandling {
		return false
	}

	scriptInputsChange := c.cand.Match.RunsScripts() &&
		c.candidate.Overlay.ChangesAny(cand.Namespace, "secret", "collection", "document", "service")
	return !scriptInputsChange
}

// sameBodySteps reports whether the steps of both chains would do the same to a response body.
func (c *comparison) sameBodySteps(live, cand *outcome) bool {
	mayEdit := func(s resource.Step) bool {
		spec, ok := policy.Lookup(s.Policy)
		return ok && (spec.Traits.Phase == policy.PhaseAny || spec.Traits.ReportsUsage)
	}

	bodyIsRead := live.stepNeeds.Body || cand.stepNeeds.Body
	sameEditors := reflect.DeepEqual(selectSteps(c.live.Match, mayEdit), selectSteps(c.cand.Match, mayEdit))
	return sameEditors && (!bodyIsRead || c.sameResponsePath(cand))
}

// sameCaching reports whether two routes have the same caches, with the same policies and modules behind them, whatever
// the options of those. A step that moves from one side of a cache to the other runs for other requests.
func sameCaching(a, b gateway.Match) bool {
	fromFirstCache := func(m gateway.Match) (all []resource.Step) {
		for _, s := range selectSteps(m, func(resource.Step) bool { return true }) {
			if s.Policy == cachePolicy {
				all = append(all, s)
			} else if len(all) > 0 {
				all = append(all, resource.Step{Policy: s.Policy, Module: s.Module})
			}
		}
		return all
	}
	return reflect.DeepEqual(fromFirstCache(a), fromFirstCache(b))
}

// selectSteps returns the selected steps of a match, or nil.
func selectSteps(m gateway.Match, selected func(resource.Step) bool) []resource.Step {
	if m.Route == nil || m.Chain() == nil {
		return nil
	}
	return slices.Collect(func(yield func(resource.Step) bool) {
		for _, s := range m.Chain().Steps {
			if selected(s) && !yield(s) {
				return
			}
		}
	})
}
