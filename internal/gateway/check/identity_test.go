package check

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
)

// With guard: true, only requestModifier decides. If it merely sets a header, the route admits everybody.
func TestUnusedLoginOfDeclaredGuard(t *testing.T) {
	const guard = `{"module":"app","guard":true}`
	_, w := following(t, 0)
	gatewaytest.Apply(t, w, gatewaytest.ParseChanges(
		"module app authenticate=()=>{},requestModifier; module check requestModifier",
	)...)
	for steps, want := range map[string]bool{
		guard:            true,
		guard + " login": false,
		guard + ` {"module":"check","guard":true}`: false,
	} {
		plan, err := w.Plan(t.Context(), gatewaytest.ParseChanges("route a GET /a >s "+steps)...)
		if err != nil {
			t.Fatal(err)
		}
		got := strings.Join(plan.Warnings.Messages(), "\n")
		if strings.Contains(got, "no step runs the hook authenticate") != want {
			t.Errorf("%s: got %q, want a warning: %t", steps, got, want)
		}
	}
}
