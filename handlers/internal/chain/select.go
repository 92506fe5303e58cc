package chain

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/condition"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
)

// runsForAnyReading reports whether a step runs for a request. A step that can reject the request runs if its condition
// holds for any reading, that is, any way in which an upstream may interpret the request.
//
// If the condition holds only for another reading of the path, the step runs, and ambiguity is the 400 error for that
// reading. A step that is not built in may decide by the path as it was sent, so it does not run, and the 400 error is
// returned as err.
func (st *step) runsForAnyReading(chain *request.Chain, r *http.Request) (runs bool, ambiguity, err error) {
	if runs, err = st.conditionHolds(r); runs || err != nil || st.traits.NeverRejects {
		return runs, nil, err
	}

	holdsFor := func(u *url.URL) bool {
		return st.when.MatchAnyReading(r, u, func(name string) string {
			return chain.Params.ParamInReading(chain.Match.Routing, u.Path, name)
		})
	}
	// The method or a repeated header or parameter may have other readings, even with the path as it is.
	if st.when.HasOtherReadings(r) && holdsFor(r.URL) {
		return true, nil, nil
	}

	// CheckSkippedStep calls holdsFor with the other readings of the path, and returns an error if it is true for one.
	ambiguity = chain.Match.Routing.CheckSkippedStep(st.index, r.URL, holdsFor)
	if ambiguity != nil && st.traits.Guard == policy.UnknownGuard {
		return false, nil, ambiguity
	}
	return ambiguity != nil, ambiguity, nil
}

// countsAsGuard reports whether a step that runs counts as a guard, so that passing it admits the request. It does not
// if its condition is false for a reading of the path, or for one value of a repeated header or parameter, because the
// upstream may use that one.
func (st *step) countsAsGuard(chain *request.Chain, r *http.Request) bool {
	if !st.traits.AdmitsAsGuard || st.when == nil {
		return st.traits.AdmitsAsGuard
	}
	if _, err := st.when.Match(r); err != nil { // the step runs only as a precaution
		return false
	}

	params := func(u *url.URL) func(string) string {
		return func(name string) string { return chain.Params.ParamInReading(chain.Match.Routing, u.Path, name) }
	}
	hasRepeatedFields := st.when.CountValueCombinations(r) != 0
	holdsForEveryValue := !hasRepeatedFields || st.when.MatchEveryValue(r, params(r.URL))
	if !holdsForEveryValue {
		return false
	}

	// CheckSkippedStep returns an error if failsFor is true for another reading of the path.
	failsFor := func(u *url.URL) bool { return !st.when.MatchAnyReading(r, u, params(u)) }
	return chain.Match.Routing.CheckSkippedStep(st.index, r.URL, failsFor) == nil
}

// conditionHolds evaluates the condition of a step. If the condition needs a value that the request lacks, the result
// is the safer one: a step that may reject requests runs, and a step that is known not to is skipped. If neither is
// known about the step, the request is rejected with 400.
func (st *step) conditionHolds(r *http.Request) (bool, error) {
	if st.when == nil {
		return true, nil
	}

	matches, err := st.when.Match(r)
	switch {
	case err == nil:
		return matches, nil
	case !errors.Is(err, condition.ErrPlaceholderUnset):
		return false, fmt.Errorf("use: when: %w", err)
	case st.traits.Guard == policy.KnownGuard || st.traits.InRejectingPhase:
		return true, nil // run a step that may reject
	case st.traits.Guard == policy.NoGuard && st.traits.HasPhase:
		return false, nil // skip a step that never does
	}
	return false, caddyhttp.Error(http.StatusBadRequest, fmt.Errorf("use: when: %w", err))
}
