package adminext_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"

	"github.com/dgate-io/caddy-dgate/adminext"
)

func TestInvalidRoles(t *testing.T) {
	t.Parallel()
	for role, want := range map[string]string{
		"read":                             "a claim and its values are required",
		"read groups a":                    "and a block",
		"read {;claim groups;}":            "a claim and its values are required",
		"read {;claim a b;claim c d;}":     "one claim",
		"read {;claim a {env.B};}":         "compared literally",
		"read {;claim a b;namespaces;}":    "wrong argument count",
		"read {;claim a b;namespace c;}":   "expected claim or namespaces",
		"keys {;claim a b;}":               "only for tokens",
		"owner {;claim a b;}":              "must be one of read, write, admin",
		"admin {;claim a b;namespaces c;}": "cluster-wide",
	} {
		d := caddyfile.NewTestDispenser(strings.ReplaceAll("dgate_admin {;role "+role+";}", ";", "\n"))
		if err := new(adminext.Site).UnmarshalCaddyfile(d); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", role, err, want)
		}
	}

	const entry = `{"roles": [{"role": "read", "claim": "a", "values": ["b"]`
	for config, want := range map[string]string{
		`{"roles": []}`:                      "roles is empty",
		entry + `, "namespaces": []}]}`:      "roles[0]: namespaces",
		entry + `}], "require_token": true}`: "require_token would reject",
	} {
		var s adminext.Site
		if err := json.Unmarshal([]byte(config), &s); err != nil {
			t.Fatal(err)
		}
		if err := s.Provision(caddy.Context{}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", config, err, want)
		}
	}
}
