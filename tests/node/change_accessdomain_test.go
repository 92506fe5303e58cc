package node

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// Only a token for all namespaces is warned that another namespace has taken the host of a domain.
func TestPlanNamesNoOtherNamespace(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.GuardedSite)
	cert, key := resourcetest.Certificate(t, "shop.example")
	domain := fmt.Sprintf(
		`{"kind":"domain","put":{"name":"d","namespace":"mine","patterns":["shop.example"],"cert":%q,"key":%q}}`,
		cert,
		key,
	)

	g.Apply(`{"operations":[{"kind":"namespace","put":{"name":"mine"}},{"kind":"namespace","put":{"name":"` + marked +
		`"}},` + domain + `,
		{"kind":"domain","put":{"name":"d","namespace":"` + marked +
		`","patterns":["shop.example"],"priority":1,"tls":"off"}},
		{"kind":"token","put":{"name":"w","role":"write","namespaces":["mine"],"value":"text-of-the-writer"}},
		{"kind":"token","put":{"name":"r","role":"read","namespaces":["mine"],"value":"text-of-the-reader"}},
		{"kind":"token","put":{"name":"a","role":"read","value":"text-of-the-auditor"}}]}`)

	for who, warned := range map[string]bool{"writer": false, "reader": false, "auditor": true} {
		got := g.Do(harness.Request{
			Method: http.MethodPost, URL: g.Site + "/dgate/api/v1/apply?dryRun=true",
			Body:   strings.NewReader(`{"operations":[` + domain + `]}`),
			Header: http.Header{"Authorization": {"Bearer text-of-the-" + who}},
		})
		if got.Status != http.StatusOK {
			t.Errorf("dry run as the %s = %d %s, want 200", who, got.Status, got.Body)
		}
		if named := strings.Contains(got.Body, marked); named != warned {
			t.Errorf("dry run as the %s names the other namespace: %t, want %t\n%s", who, named, warned, got.Body)
		}
	}
}
