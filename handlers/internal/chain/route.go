package chain

import (
	"errors"
	"net/http"
	"net/url"

	"github.com/dgate-io/caddy-dgate/handlers/internal/condition"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// TryCondition compiles the condition of a route, only to return its error.
func (s *Set) TryCondition(when string) error {
	c := newCompiled()
	defer s.release(c)
	_, err := s.loadCondition(c, "when", when)
	return err
}

// Holds evaluates the condition of a route for one reading: a way in which an upstream may interpret the request. For
// example, with ?a=1&a=2 an upstream may use either value. combinations counts the ways to choose among such repeated
// values, which tells the caller whether there are further readings. Holds sets no placeholder, because the route may
// belong to a change that is only being tested.
func (s *Set) Holds(
	when *gateway.Chain, r *http.Request, reading router.Reading,
) (holds bool, combinations int, err error) {
	compiledChain := s.acquire(when)
	defer s.release(compiledChain)
	if compiledChain.compileErr != nil {
		return false, 0, &httpmsg.StatusError{Status: http.StatusServiceUnavailable, Err: compiledChain.compileErr}
	}

	// A cache in front of the gateway cannot know which route another request for this URL would get.
	if compiledChain.uncacheable {
		request.StateOf(r).MarkUncacheable()
	}

	u := r.URL
	if reading.Path != "" {
		u = &url.URL{Path: reading.Path, RawQuery: u.RawQuery}
	}
	param := func(name string) string {
		for _, p := range reading.Params {
			if p.Name == name {
				return p.Value
			}
		}
		return ""
	}

	holds, err = compiledChain.when.MatchAs(r, condition.Reading{
		Method:      reading.Method,
		URL:         u,
		Combination: reading.Nth, // counts from 1; with 0, all repeated values are kept
		Param:       param,
	})
	if errors.Is(err, condition.ErrPlaceholderUnset) {
		err = &httpmsg.StatusError{Status: http.StatusBadRequest, Err: err}
	}
	return holds, compiledChain.when.CountValueCombinations(r), err
}

// LiveInput names something that the condition of a route reads and only a real request has, or returns "".
func (s *Set) LiveInput(when *gateway.Chain) string {
	c := s.acquire(when)
	defer s.release(c)
	if c.compileErr != nil {
		return ""
	}
	return c.when.LiveInput()
}

// setCaptures sets the placeholders {re.*} from the regular expressions in the condition of the matched route.
func (s *Set) setCaptures(when *gateway.Chain, r *http.Request) {
	if s.isForRehearsal { // a set that replays requests against a change adds chains as it encounters them
		_ = s.Add(when) // the error is also in c.compileErr
	}
	c := s.acquire(when)
	defer s.release(c)
	if c.compileErr == nil {
		_, _ = c.when.Match(r) // only the captures are needed; routing has used the result
	}
}
