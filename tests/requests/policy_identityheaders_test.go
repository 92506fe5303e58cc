package requests

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

// TestIdentityHeaderWarnings edits one service and its two routes. tests/model checks what upstreams get.
func TestIdentityHeaderWarnings(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	const sets, keys, owned = "key-auth: {headers: {x-user: id}}", "key-auth: {}", "X-USER: sub"
	rules := regexp.MustCompile(`\w+-identity|guard-removed|error`)

	for _, tt := range []struct{ service, api, site, want string }{
		{"", sets, "", ""},
		{owned, keys, "", ""},
		{"", keys, "", "guard-removed"},
		{"", sets, "", ""},
		{"", keys, "", "guard-removed"},
		{owned, keys, "caddy: 'request_header X-User {http.auth.user.email}'", "replaced-identity"},
	} {
		fixture.WriteFile(t, g.Caddy, "shop.yaml", fmt.Sprintf(`
services: [{name: shop, urls: ["http://shop.test"], identityHeaders: {%s}}]
routes:
  - {name: api, paths: [/api/*], service: shop, use: [%s]}
  - {name: site, paths: [/*], service: shop, use: [%s]}`, tt.service, tt.api, tt.site))
		out := g.CLI("apply", "-f", g.Dir+"/shop.yaml")
		if got := strings.Join(rules.FindAllString(out, -1), " "); got != tt.want {
			t.Errorf("%+v: got\n%s", tt, out)
		}
	}
}
