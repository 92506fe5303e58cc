package check

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
)

func TestWorkerInFrontMayBeGuard(t *testing.T) {
	_, w := newFollowingGateway(t, 0)
	gatewaytest.Apply(t, w, gatewaytest.Module("m", "export default { fetch: (request) => fetch(request) }"))
	gatewaytest.Apply(t, w, gatewaytest.ParseChanges("service s; route a GET /a >s +m")...)
	got := fmt.Sprint(plannedExposure(t, w, "route a GET /a >s"))
	if want := "no longer checked by module m"; !strings.Contains(got, want) {
		t.Errorf("got %s, want %q", got, want)
	}
}
