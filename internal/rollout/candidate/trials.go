package candidate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// Trial says how the requests have fared that use one resource.
type Trial struct {
	// Responses are what clients have got.
	Responses Evidence `json:"responses,omitzero"`
	// Attempts are what upstreams have responded, before a retry or a module could hide it.
	Attempts Evidence `json:"attempts,omitzero"`
	// URLs has the canary's attempts at a service, by the position in its urls.
	URLs map[int]ResultCounts `json:"urls,omitempty"`
	// Local are the responses that modules have made without calling a service.
	Local Evidence `json:"local,omitzero"`
	// Callers are the routes whose modules have called a deleted service in the rehearsal, by the names of their
	// trials.
	Callers map[string]bool `json:"callers,omitempty"`
}

// decisive returns the evidence that decides whether a change has been tried. Once it has caused an attempt, the
// requests that need no upstream cannot make up for that attempt's failure.
func (t Trial) decisive() Evidence {
	if t.Attempts.Canary.Total() > 0 {
		return t.Attempts
	}
	return t.Local
}

// AtURL compares the attempts at one URL of a service with the baseline of the whole service.
func (t Trial) AtURL(position int) Evidence {
	return Evidence{Live: t.Attempts.Live, Canary: t.URLs[position]}
}

// trials has the trials by the names of their resources, which are those of [Change.Name].
type trials map[string]Trial

// add adds to the trial of a resource. It keeps no reference to the maps of more.
func (all trials) add(name string, more Trial) {
	sum := all[name]
	sum.Responses = sum.Responses.plus(more.Responses)
	sum.Attempts = sum.Attempts.plus(more.Attempts)
	sum.Local = sum.Local.plus(more.Local)

	if sum.URLs == nil && more.URLs != nil {
		sum.URLs = map[int]ResultCounts{}
	}
	for position, counts := range more.URLs {
		sum.URLs[position] = sum.URLs[position].plus(counts)
	}

	if sum.Callers == nil && more.Callers != nil {
		sum.Callers = map[string]bool{}
	}
	maps.Copy(sum.Callers, more.Callers)

	all[name] = sum
}

// UntriedCallers returns those of a deleted service's [Trial.Callers] that the canary has not yet tried without it.
func (c *Counts) UntriedCallers(service string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.Trials[service].Callers)), func(route string) bool {
		return c.Trials[route].decisive().Canary.Total() > 0
	})
}

// withTrials adds more to sum, which it allocates if necessary, and returns that.
func withTrials(sum, more trials) trials {
	if sum == nil && len(more) > 0 {
		sum = trials{}
	}
	for name, trial := range more {
		sum.add(name, trial)
	}
	return sum
}

// CountTrial adds to the trial of a resource.
func (t *Tally) CountTrial(name string, more Trial) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.trials.add(name, more)
}

// InheritBaseline starts the trials of a canary with the live requests of its rehearsal. A quiet route may not get
// another request outside the canary.
func (t *Tally) InheritBaseline(rehearsal *Tally) {
	for name, trial := range rehearsal.Counts().Trials {
		t.CountTrial(name, trial)
	}
}

// IsRehearsalOf reports whether r is a rehearsal that changes the same resources as a canary.
func (r *Record) IsRehearsalOf(next *Record) bool {
	sameResource := func(a, b Change) bool { return a.Name() == b.Name() }
	return r.Mode == Rehearsal && next.Mode == Canary && slices.EqualFunc(r.Changes, next.Changes, sameResource)
}

// stillAwaited returns the awaited changes that have not been tried yet.
func (r *Record) stillAwaited(counts *Counts) []string {
	return slices.DeleteFunc(slices.Clone(r.Awaited), func(name string) bool { return r.isTried(name, counts) })
}

// isTried reports whether an awaited change, and each of its awaited URLs, has had sufficient attempts.
func (r *Record) isTried(name string, counts *Counts) bool {
	trial := counts.Trials[name]

	// No attempt at a deleted service can succeed. It is tried once the routes that called it have done without it.
	if len(trial.Callers) > 0 && trial.Attempts.Canary.Total() == 0 {
		return len(counts.UntriedCallers(name)) == 0
	}

	isUntried := func(position int) bool { return !trial.AtURL(position).IsSufficient() }
	return trial.decisive().IsSufficient() && !slices.ContainsFunc(r.AwaitedURLs[name], isUntried)
}

// describeFailedAttempts describes the first awaited change or URL whose attempts show a failure, or returns "".
func (r *Record) describeFailedAttempts(all trials) string {
	for _, name := range r.Awaited {
		trial := all[name]
		if evidence := trial.decisive(); evidence.ShowsFailure() {
			if len(trial.Callers) > 0 {
				return fmt.Sprintf("%s is deleted, but a module still calls it: %s", name, evidence.Canary)
			}
			return fmt.Sprintf("%s fails at the upstream: %s", name, evidence.Canary)
		}

		for _, position := range r.AwaitedURLs[name] {
			if trial.AtURL(position).ShowsFailure() {
				return fmt.Sprintf("%s fails at urls[%d]: %s", name, position, trial.URLs[position])
			}
		}
	}
	return ""
}

// describeFailedTrial returns why the last step is aborted instead of waiting for more requests, or "".
func (j *Judge) describeFailedTrial(rec *Record, all trials) string {
	if rec.hasWiderShare() {
		return ""
	}

	failedAttempts := rec.describeFailedAttempts(all)
	failsForClients := slices.ContainsFunc(rec.Changes, func(c Change) bool {
		return all[c.Name()].Responses.ShowsFailure()
	})
	if failedAttempts == "" && !failsForClients {
		return ""
	}

	// What clients have seen comes first, because it names the route, and has a [Cause].
	return cmp.Or(j.describeDoubt(isBeyondChance), failedAttempts)
}
