package handlers

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func TestWarningsAboutStepOrder(t *testing.T) {
	tests := map[string]string{
		`{"cors":{}},{"jwt":{}},{"rate-limit":{"plans":{"gold":9}}},{"cache":{}}`: "",
		`{"rate-limit":{}},{"key-auth":{}}`:                                       "",
		`{"cache":{}},{"cors":{}},{"module":"gate"},{"cache":{}}`:                 "1 cache stores nothing, because 3  comes after it and may treat clients differently: move it after that step",
		`{"rate-limit":{"plans":{"gold":9}}},{"key-auth":{}}`:                     "",
		`{"rate-limit":{"by":"{header.X-Tenant}"}},{"rate-limit":{"by":"all"}}`:   "",
		`{"rate-limit":{"by":"header.X-Tenant"}}`:                                 "1 rate-limit counts all clients together, because by is a constant: write {header.X-Tenant}",
		`{"oidc":{"callback":"/back"}}`:                                           "",
		`{"oidc":{}}`:                                                             "1 oidc cannot complete a login, because no route has the callback path /oauth2/callback: add it to this route",
		`{"key-auth":{"key_header":["X-Key","api_key"]}}`:                         "1 key-auth sees no header api_key unless the global option servers has: expected_underscore_headers api_key",
		`{"jwt":{}},{"cors":{}}`:                                                  "1 jwt rejects preflight requests before 2 cors can respond to them: move it after that step",

		`{"rate-limit":{"name":"q","window":"month","by":"{http.auth.user.plan}/{http.auth.user.id}"}}`: "1 rate-limit forgets a user's usage when the plan changes, because by has the plan: remove it, and set limits with plans",
	}

	for use, want := range tests {
		n := &resource.Route{Use: []byte("[" + use + "]")}
		steps := n.Steps()
		var names []string
		for i, step := range steps {
			names = append(names, string(rune('1'+i))+" "+step.Policy)
		}
		if diff := cmp.Diff(want, strings.Join(
			testPolicies(t).Warnings(steps, names, func(path string) bool { return path == "/back" }), "\n",
		)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", use, diff)
		}
	}
}
