package gateway

import (
	"crypto/sha256"
	"errors"
	"net/http"
	"regexp"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Conditions evaluates the conditions of routes. Each is kept as a [Chain] without steps.
type Conditions interface {
	evaluator
	// TryCondition compiles a condition. Its error is a *resource.FieldError, and each warning follows the word "when".
	TryCondition(when string) (warnings []string, err error)
	// LiveInput names something that a condition reads and only a real request has, or returns "".
	LiveInput(condition *Chain) string
}

type evaluator interface {
	// Holds evaluates a condition, without changing the request. An error that is no *StatusError means 500.
	Holds(condition *Chain, r *http.Request, as Reading) (bool, error)
}

// Reading is how a condition sees a request.
type Reading struct {
	// Method and Path replace those of the request, unless they are empty.
	Method, Path string
	// Params are those of the route's pattern, if the condition reads any.
	Params []hook.Param
}

// routeCondition is the field when of a route.
type routeCondition struct {
	chain        Chain
	path         *pathCondition // nil if it does not read the path
	readsParams  bool
	readsHeaders bool
	captures     bool // whether it may set {re.*}
}

// readsHeaders finds the matchers and placeholders for what a CORS preflight lacks.
var readsHeaders = regexp.MustCompile(`header(_regexp)?\s*\(|\{(http\.request\.)?(header|cookie)\.`)

func newRouteCondition(when string) *routeCondition {
	if when == "" {
		return nil
	}
	c := &routeCondition{
		chain:       Chain{Key: sha256.Sum256([]byte("when " + when)), When: when},
		readsParams: resource.PathParams(when) != nil, captures: strings.Contains(when, "_regexp"),
		readsHeaders: readsHeaders.MatchString(quotedString.ReplaceAllString(when, "''")),
	}
	if readsPath.MatchString(quotedString.ReplaceAllString(when, "''")) {
		c.path = newPathCondition(guard{when: when})
	}
	return c
}

// Captures returns the condition of the route if it has regular expressions, whose groups the steps can read, or nil.
func (m Match) Captures() *Chain {
	if m.Plan == nil || m.Plan.condition == nil || !m.Plan.condition.captures {
		return nil
	}
	return &m.Plan.condition.chain
}

var errNoConditions = errors.New("this gateway cannot evaluate conditions")

func conditionFailure(route *resource.Route, err error) *StatusError {
	status := http.StatusInternalServerError
	if se, ok := errors.AsType[*StatusError](err); ok {
		status, err = se.Status, se.Err
	}
	return fail(status, "route %s: when: %w", route.Name, err)
}

// offline evaluates conditions for a request that no client has sent. Those that need a real one do not hold.
type offline struct{ conditions Conditions }

// Holds implements [evaluator].
func (o offline) Holds(condition *Chain, r *http.Request, as Reading) (bool, error) {
	switch {
	case o.conditions == nil:
		return false, errNoConditions
	case o.liveInput(condition) != "":
		return false, nil
	}
	return o.conditions.Holds(condition, r, as)
}

func (o offline) liveInput(condition *Chain) string {
	if o.conditions == nil {
		return ""
	}
	return o.conditions.LiveInput(condition)
}

// checkConditions compiles the conditions of the routes that change.
func (c *checker) checkConditions(changes []change.Change) (warnings []string, _ error) {
	policies := c.gateway.options.Load().Policies
	if policies == nil {
		return nil, nil
	}
	var errs []error
	for _, ch := range changes {
		route, ok := ch.Object.(*resource.Route)
		if !ok || route.When == "" || route.Validate() != nil {
			continue
		}
		found, err := policies.TryCondition(route.When)
		errs = append(errs, c.locate(route.Key(), err)...)
		for _, warning := range found {
			warnings = append(warnings, "route "+route.Name+": when "+warning)
		}
	}
	return warnings, errors.Join(errs...)
}
