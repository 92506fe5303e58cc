package chain

import (
	"math"
	"net/http"
	"strconv"
	"time"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
)

// refusalDescriber is like [policy.Throttler], for a limit that has items in the RateLimit headers.
type refusalDescriber interface {
	// DescribeRefusal adds the limit's items if it would reject a request, and returns how long that would last, or 0.
	DescribeRefusal(header http.Header, r *http.Request) time.Duration
}

// addLaterRefusals completes the rejection by a rate limit with the limits from l on that would reject the request too,
// and raises Retry-After to the time at which all would admit it. It stops at a step that may change the keys by which
// those limits count.
func (l *link) addLaterRefusals(header http.Header, r *http.Request) {
	seconds, err := strconv.ParseInt(header.Get("Retry-After"), 10, 64)
	if err != nil {
		return
	}

	// The steps below are entered, but the rejection remains that of the current one.
	state := request.StateOf(r)
	defer state.EnterStep(state.Chain, int(state.StepIndex))

	for _, st := range l.steps[l.resumeAt:] {
		if applies, err := st.conditionHolds(r); err == nil && !applies {
			continue
		}

		state.EnterStep(&l.chain, st.index)
		if wait, isThrottler := st.describeRefusal(header, r); isThrottler {
			seconds = max(seconds, int64(math.Ceil(wait.Seconds())))
			continue
		}

		mayChangeKeys := (!st.traits.NeverRewritesRequest && !st.traits.ReportsUsage) || st.traits.IdentifiesClients
		if mayChangeKeys {
			break
		}
	}

	header.Set("Retry-After", strconv.FormatInt(seconds, 10))
}

// describeRefusal returns how long the step would reject a request, if it is one that rejects requests for a while.
func (st *step) describeRefusal(header http.Header, r *http.Request) (wait time.Duration, isThrottler bool) {
	if st.mustWait(r) { // the user is unknown, and so is the counter
		return 0, true
	}

	switch handler := st.handler.(type) {
	case refusalDescriber:
		return handler.DescribeRefusal(header, r), true
	case policy.Throttler:
		return handler.RetryAfter(r), true
	}
	return 0, false
}
