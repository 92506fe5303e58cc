package router

import (
	"errors"
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/resource/when"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// Evaluator evaluates the conditions of routes for a [Router].
type Evaluator interface {
	// Holds evaluates the condition of a route, without changing the request. repeats is the number
	// of combinations of the parameters, headers and cookies that it reads, or 0 if none is repeated. An error that is
	// no *httpmsg.StatusError means 500.
	Holds(route *Route, r *http.Request, reading Reading) (holds bool, repeats int, _ error)
}

// Reading is one way in which an upstream may interpret a request, for which a condition is evaluated.
type Reading struct {
	// Method and Path replace those of the request, unless they are empty.
	Method, Path string
	// Nth selects one value of each repeated field, from 1. With 0, the request is as it was sent.
	Nth int
	// Params are those of the route's pattern, if the condition reads any.
	Params []urlpath.Param
}

// condition describes what the field when of a route reads.
type condition struct {
	pathCondition *pathCondition // nil if it does not read the path
	readsParams   bool
	readsHeaders  bool // a CORS preflight lacks the request's headers
}

func newCondition(source string) *condition {
	if source == "" {
		return nil
	}
	reads := when.Reads(source)
	// A route whose condition reads headers gets preflights although the condition does not hold. So an unknown input
	// must not count as a header here: {vars.zone} == 'office' would let everyone's preflights through.
	c := &condition{readsParams: reads.Params != nil, readsHeaders: reads.IsKnownToRead(policyinfo.Headers)}
	if reads.MayRead(policyinfo.Path) {
		c.pathCondition = newPathCondition(Guard{When: source})
	}
	return c
}

// conditionFailure converts the error of a route's condition into the error of the request.
func conditionFailure(route *resource.Route, err error) *httpmsg.StatusError {
	status := http.StatusInternalServerError
	if statusErr, ok := errors.AsType[*httpmsg.StatusError](err); ok {
		status = statusErr.Status
		err = statusErr.Err
	}
	return httpmsg.Errorf(status, "route %s: when: %w", route.Name, err)
}
