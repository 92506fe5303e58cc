package rollouts

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// failure is what has gone wrong with a change or a route in a canary.
type failure struct {
	text string
	// skipValues are the values of --accept that would skip its test.
	skipValues []string
	// isEstablished is set unless chance or the baseline may explain it.
	isEstablished bool
}

// observation is evidence, and the words for where it was gathered.
type observation struct {
	candidate.Evidence
	place string
}

// failuresIn returns the failures in the report of a canary.
func (d *deployment) failuresIn(canary *candidate.Report) (failures []failure) {
	// If the canary was waiting when it ended, this command has given up on it.
	abortedByJudge := canary.State == candidate.Aborted && canary.Waiting == ""
	establishes := func(o observation) bool {
		return o.ShowsFailure() || (abortedByJudge && o.explainsAbort(canary))
	}

	changed := map[string]resource.Key{}
	for _, c := range canary.Changes {
		changed[c.Name()] = keyOfChange(c)
	}

	for _, name := range slices.Sorted(maps.Keys(canary.Trials)) {
		key, isChanged := changed[name]
		if !isChanged { // it is a route that the changes affect
			namespace, route, _ := strings.Cut(strings.TrimPrefix(name, "route/"), "/")
			key = routeKey(namespace, route)
		}

		all := d.observationsOf(key, canary.Trials[name])
		i := slices.IndexFunc(all, establishes)
		if i < 0 {
			i = slices.IndexFunc(all, observation.LacksSuccess)
		}
		if i < 0 {
			continue
		}

		failures = append(failures, failure{
			text:          all[i].describe(key),
			skipValues:    d.valuesThatSkip(key),
			isEstablished: establishes(all[i]),
		})
	}
	return failures
}

// valuesThatSkip returns the values of --accept that skip the test of a resource.
func (d *deployment) valuesThatSkip(key resource.Key) []string {
	values := []string{"untested:" + d.nameForAccept(key), d.quietAcceptValue(key)}

	// Accepting the deletion of a route's old name also excuses the 4xx responses under its new name.
	if _, isRenamed := d.revisions.renamedTo[key]; isRenamed {
		values = append(values, "deleted:"+d.nameForAccept(key))
	}
	return values
}

// observationsOf returns the evidence about a resource, the most specific first.
func (d *deployment) observationsOf(key resource.Key, trial candidate.Trial) (all []observation) {
	for _, u := range d.addedURLs(key) {
		all = append(all, observation{Evidence: trial.AtURL(u.position), place: "attempts at " + u.String()})
	}
	return append(all,
		observation{Evidence: trial.Responses, place: "requests"},
		observation{Evidence: trial.Attempts, place: "attempts at upstreams"},
	)
}

// explainsAbort reports whether the rate for which a canary was aborted is above its limit here.
func (o observation) explainsAbort(canary *candidate.Report) bool {
	rise := func(with, without uint64) float64 {
		return float64(with)/float64(max(o.Canary.Total(), 1)) - float64(without)/float64(max(o.Live.Total(), 1))
	}

	switch {
	case canary.HasCause(candidate.CauseRejections):
		return rise(o.Canary.Rejected, o.Live.Rejected) > candidate.DefaultMax4xx
	case canary.HasCause(candidate.CauseRedirects):
		return rise(o.Canary.Redirected, o.Live.Redirected) > candidate.DefaultMax4xx
	}
	return rise(o.Canary.Failed, o.Live.Failed) > canary.MaxErrors
}

func (o observation) describe(key resource.Key) string {
	text := fmt.Sprintf("%s, %s: %s", key, o.place, o.Canary)
	if o.Live.Total() > 0 {
		text += fmt.Sprintf(" (without the changes: %s)", o.Live)
	}
	return text
}

// applyFailures removes the reasons whose values would skip the test that a change has failed. Other failures are named
// beside their values.
func applyFailures(reasons []stopReason, failures []failure) (kept []stopReason) {
	byValue := map[string]failure{}
	for _, f := range failures {
		for _, value := range f.skipValues {
			byValue[value] = f
		}
	}

	for _, r := range reasons {
		if f := byValue[r.acceptValue]; !f.isEstablished {
			r.caveat = f.text
			kept = append(kept, r)
		}
	}
	return kept
}

// describeEstablished lists the established failures, or returns "".
func describeEstablished(failures []failure) string {
	var list strings.Builder
	for _, f := range failures {
		if f.isEstablished {
			fmt.Fprintf(&list, "\n  %s", display.SafeLine(f.text))
		}
	}

	if list.Len() == 0 {
		return ""
	}
	return "these have failed in the canary:" + list.String()
}
