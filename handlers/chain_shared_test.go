package handlers

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// decodings counts the handlers of the policy "counted". One is created whenever its options are decoded.
var decodings atomic.Int64

type countedPolicy struct {
	plainPolicy
	Text string `json:"text"`
}

func init() {
	policy.Register(policy.Spec{
		Name: "counted", Example: "counted: { text: a }",
		New: func(env *policy.Env) policy.Handler {
			decodings.Add(1)
			return &countedPolicy{env: env}
		},
	})
}

func TestSharedStepIsNotDecodedForEachRoute(t *testing.T) {
	namespace := func() change.Change { // each is a new version
		use := fmt.Appendf(nil, `[{"counted": {"text": "%d%s"}}]`, decodings.Load(), strings.Repeat("x", 32<<10))
		return change.Change{Object: &resource.Namespace{Name: "default", Use: use}}
	}

	work := func(routes int) int64 {
		apply, before := followRoutes(t, testPolicies(t)), decodings.Load()
		all := []change.Change{namespace()}
		for n := range routes {
			all = append(all, routeWithStep(n, fmt.Sprintf(`"plain": {"n": %d}`, n), ""))
		}
		apply(all...)
		apply(namespace())
		return decodings.Load() - before
	}

	if few, many := work(2), work(50); few == 0 || many != few {
		t.Errorf("the step was decoded %d times for 2 routes, and %d times for 50", few, many)
	}
}
