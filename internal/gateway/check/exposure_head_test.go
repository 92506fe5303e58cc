package check

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
)

// Changes after which HEAD joins a guarded GET route must not exhaust the budget of the comparison.
func TestHEADJoinsGETWithoutWarning(t *testing.T) {
	routes, deletions := []string{"route all * /*"}, []string{}
	for i := range 300 {
		routes = append(routes, fmt.Sprintf(
			"route g%d GET /r/{p}/t%[1]d login; route h%[1]d HEAD /r/{p}/t%[1]d login", i,
		))
		deletions = append(deletions, fmt.Sprint("-route h", i))
	}

	for setup, change := range map[string]string{
		strings.Join(routes, ";"): strings.Join(deletions, ";"),
		"route a HEAD /api/* login; route d GET /api/docs/* login address; route e GET /* @other.io": "-route a; route b HEAD /{p}/docs/* >s",
	} {
		_, w := newFollowingGateway(t, 0)
		gatewaytest.Apply(t, w, gatewaytest.ParseChanges(setup)...)
		results, err := w.Apply(t.Context(), gatewaytest.ParseChanges(change)...)
		if err != nil || len(results.Warnings) > 0 {
			t.Errorf("%.40s: %v, warnings %q", change, err, results.Warnings)
		}
	}
}
