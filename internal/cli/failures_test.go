package cli

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/gateway/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
)

func TestFailuresNameRejectingUpstream(t *testing.T) {
	for status, want := range map[int]bool{401: true, 429: true, 499: false} {
		var out strings.Builder
		s := session{stdout: &out, stderr: &out}
		err := s.printFailures(traffic.Failures{Events: []tail.Event{{Status: status, Upstream: "shop:80"}}})
		if err != nil || strings.Contains(out.String(), "response from shop:80") != want {
			t.Errorf("%d: %s, %v", status, &out, err)
		}
	}
}
