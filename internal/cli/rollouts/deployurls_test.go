package rollouts

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func TestUntriedURLNamesActiveHealthCheck(t *testing.T) {
	for proxy, want := range map[string]bool{
		`{"health_checks": {"active": {"uri": "/health"}}}`: true,
		`{"health_checks": {"passive": {"max_fails": 3}}}`:  false,
	} {
		service := &resource.Service{Name: "app", URLs: []string{"http://app.test"}, Proxy: json.RawMessage(proxy)}
		text := addedURL{service: service}.describeLackOfRequests()

		if got := strings.Contains(text, "active health check"); got != want {
			t.Errorf("with the proxy %s, %q names the health check: %t, want %t", proxy, text, got, want)
		}
	}
}
