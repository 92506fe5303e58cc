package check

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
)

func TestPortWarnings(t *testing.T) {
	g, w := newFollowingGateway(t, 0)
	on := func(namespace string, port int) change.Change {
		c := gatewaytest.Domain(namespace, "all", 0, "*")
		c.Object.(*resource.Domain).Ports = []int{port}
		return c
	}

	stored := gatewaytest.ParseChanges("namespace m; namespace n; route m/a GET /a login; route n/b * /*")
	gatewaytest.Apply(t, w, append(stored, on("m", 1))...)
	if got := checkWarnings(t, g, w, on("n", 2)); len(got) > 0 {
		t.Errorf("another port: %q", got)
	}

	_, err := w.Plan(t.Context(), on("n", 1))
	wantTie(t, "the same port", err, true)

	higher := on("n", 1)
	higher.Object.(*resource.Domain).Priority = 1
	if got := strings.Join(checkWarnings(t, g, w, higher), "\n"); !strings.Contains(got, "GET /a on ") {
		t.Errorf("the same port with a higher priority: %q", got)
	}
}
