package chain

import (
	"bytes"
	"regexp"
	"strings"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// cacheSafe reports whether a cache may stand before a step, which it then skips on a hit. That requires the step to
// treat all requests for a URL alike. Limits and mirrors are the exception: after a cache, they are meant for misses.
func cacheSafe(t *policy.Traits, when string) bool {
	switch {
	case !t.CacheSafe:
		return false
	case when == "" || t.Phase == policy.PhaseLimit || t.Phase == policy.PhaseDelivery:
		return true
	}
	return t.Phase != policy.PhaseAny && readsOnlyURL(when) // a step without a phase can do anything
}

// capturesFollowURL reports whether the placeholders {re.*} of a chain are known to follow from the URL: they are set,
// and only by conditions that read nothing else.
func capturesFollowURL(chain *gateway.Chain) (known bool) {
	steps := chain.Steps
	if chain.Captures != nil {
		steps = append([]resource.Step{{When: chain.Captures.When}}, steps...)
	}
	for _, step := range steps {
		sets := strings.Contains(step.When, "_regexp")
		if sets && !readsOnlyURL(step.When) || bytes.Contains(step.Options, []byte("_regexp")) {
			return false
		}
		known = known || sets
	}
	return known
}

var (
	call    = regexp.MustCompile(`(\w+)\s*\(`)
	urlCall = regexp.MustCompile(
		`^(method|host|path|path_regexp|query|startsWith|endsWith|contains|matches|size|int|double)$`,
	)
)

// readsOnlyURL reports whether a condition follows from the method and the URL.
func readsOnlyURL(when string) bool {
	for _, found := range call.FindAllStringSubmatch(when, -1) {
		if !urlCall.MatchString(found[1]) {
			return false
		}
	}
	return !request.VariesByRequest(
		options.PlaceholderName.ReplaceAllStringFunc(
			options.Capture.ReplaceAllString(when, ""), options.ExpandShorthands,
		),
	)
}
