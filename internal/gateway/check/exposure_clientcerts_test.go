package check

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
)

func TestClientCertificateWarnings(t *testing.T) {
	g, w := newFollowingGateway(t, 0)
	oldCA, _ := resourcetest.Certificate(t)
	newCA, _ := resourcetest.Certificate(t)
	partners := func(ca, mode string) change.Change {
		c := gatewaytest.Domain("m", "partners", 0, "*.partners.test")
		d := c.Object.(*resource.Domain)
		d.ClientCA, d.ClientAuth = ca, mode
		return c
	}
	stored := gatewaytest.ParseChanges("namespace m; namespace n; route m/a GET /a")
	gatewaytest.Apply(t, w, append(stored, partners(oldCA, ""))...)

	for name, tt := range map[string]struct {
		change change.Change
		want   string
	}{
		"rotation":         {change: partners(oldCA+newCA, "required")},
		"unrelated domain": {change: gatewaytest.Domain("n", "www", 0, "www.test")},
		"weaker mode":      {change: partners(oldCA, "optional"), want: "with clientAuth optional"},
		"no CA":            {change: partners("", ""), want: "without clientCA"},
		"deletion":         {change: change.Change{Key: partners("", "").TargetKey()}, want: "nothing checks"},
		"one host taken":   {change: gatewaytest.Domain("n", "a", 1, "a.partners.test"), want: "without clientCA"},
		"all hosts taken":  {change: gatewaytest.Domain("n", "all", 1, "*"), want: "without clientCA"},
		"second domain":    {change: gatewaytest.Domain("m", "www", 0, "www.test"), want: "not through domain www"},
	} {
		got := strings.Join(checkWarnings(t, g, w, tt.change), "\n")
		if !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") {
			t.Errorf("%s: got the warnings %q, want %q", name, got, tt.want)
		}
	}
}
