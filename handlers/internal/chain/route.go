package chain

import (
	"errors"
	"net/http"
	"net/url"
	"regexp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/condition"
	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// setByChain matches the placeholders that get their values after a route has matched.
var setByChain = regexp.MustCompile(`\{http\.(auth|dgate)\.[\w.-]+\}`)

// TryCondition checks the condition of a route.
func (s *Set) TryCondition(when string) (warnings []string, _ error) {
	c := newCompiled()
	defer s.release(c)
	if _, err := s.loadCondition(c, "when", when); err != nil {
		return nil, err
	}
	for _, name := range options.UnknownPlaceholders(when) {
		if resource.PathParams(name) == nil {
			warnings = append(
				warnings, "reads "+name+", which no request sets, so it is always empty: check its spelling",
			)
		}
	}
	if name := setByChain.FindString(when); name != "" {
		warnings = append(
			warnings,
			"is evaluated before the steps, so "+name+" is empty unless the site sets it: put the condition on a step",
		)
	}
	return append(warnings, lintComparisons(when)...), nil
}

// deadComparisons lists comparisons that no ordinary request satisfies. A guard that depends on one never runs.
var deadComparisons = []struct {
	pattern *regexp.Regexp
	warning string
}{
	{
		regexp.MustCompile(`\bpath\(('[^']*',|"[^"]*",|\s)*['"][\w^]`),
		"tests a path that never matches: begin it with / or *",
	},
	{
		regexp.MustCompile(`\bhost\([^)]*['"][\w.*-]+:(\d+['"]|//)`),
		"tests a host that never matches: omit the scheme and port",
	},
	{
		regexp.MustCompile(`\{method\}\s*([!=]=|in)[\s\[]*['"][a-z]`),
		"compares {method} with a lower-case name: write it in upper case",
	},
	{regexp.MustCompile(`\{header\.[Hh]ost\}`), "reads {header.Host}, which is always empty: write {host}"},
}

func lintComparisons(when string) (warnings []string) {
	for _, dead := range deadComparisons {
		if dead.pattern.MatchString(when) {
			warnings = append(warnings, dead.warning)
		}
	}
	return warnings
}

// Holds evaluates the condition of a route. It sets no placeholder, because the route may be a candidate's.
func (s *Set) Holds(when *gateway.Chain, r *http.Request, as router.Reading) (holds bool, repeats int, err error) {
	c := s.acquire(when)
	defer s.release(c)
	if c.err != nil {
		return false, 0, &httpmsg.StatusError{Status: http.StatusServiceUnavailable, Err: c.err}
	}
	if c.personal { // a cache in front of the gateway cannot tell which route another request gets
		request.StateOf(r).MarkPersonal()
	}
	u := r.URL
	if as.Path != "" {
		u = &url.URL{Path: as.Path, RawQuery: u.RawQuery}
	}
	holds, err = c.when.MatchAs(r, condition.Reading{
		Method: as.Method, URL: u, Nth: as.Nth, Param: func(name string) string {
			for _, p := range as.Params {
				if p.Name == name {
					return p.Value
				}
			}
			return ""
		},
	})
	if errors.Is(err, condition.ErrUnset) {
		err = &httpmsg.StatusError{Status: http.StatusBadRequest, Err: err}
	}
	return holds, c.when.Repeats(r), err
}

// LiveInput is [condition.Condition.LiveInput] for the condition of a route.
func (s *Set) LiveInput(when *gateway.Chain) string {
	c := s.acquire(when)
	defer s.release(c)
	if c.err != nil {
		return ""
	}
	return c.when.LiveInput()
}

// setCaptures sets the placeholders {re.*} from the regular expressions in the condition of the matched route.
func (s *Set) setCaptures(when *gateway.Chain, r *http.Request) {
	if s.rehearsal { // which adds chains as it meets them
		_ = s.Add(when) // c.err below
	}
	c := s.acquire(when)
	defer s.release(c)
	if c.err == nil {
		_, _ = c.when.Match(r) // routing has used the result
	}
}
