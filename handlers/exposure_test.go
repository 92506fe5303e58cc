package handlers

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// An empty list does not allow everyone where another option decides what it means.
func TestLoosenedDefaults(t *testing.T) {
	const (
		mcp   = `"issuer":"https://id.example/","resource":"https://a.example/mcp"`
		entra = `"issuer":"https://login.microsoftonline.com/organizations/v2.0"`
	)

	for _, tt := range []struct{ policy, before, after, want string }{
		{"jwt", mcp, mcp + `,"audience":["https://a.example/mcp","web"]`, "audience"},
		{"jwt", mcp, mcp + `,"audience":"https://a.example/mcp"`, ""},
		{"jwt", mcp + `,"audience":"web"`, mcp, "audience"},
		{"jwt", mcp + `,"audience":["https://a.example/mcp","web"]`, mcp, ""},
		{"jwt", `"issuer":"https://id.example/"`, `"issuer":"https://id.example/","audience":"web"`, ""},
		{"jwt", entra, entra + `,"tenants":"a"`, "tenants"},
		{"oidc", entra, entra + `,"tenants":"a"`, "tenants"},
		{"oidc", entra + `,"tenants":["a","b"]`, entra + `,"tenants":"a"`, ""},
		{"jwt", `"audience":"any"`, `"audience":"shop"`, ""},
		{"jwt", ``, `"audience":"any"`, ""},
		{"jwt", `"audience":["any","shop"]`, `"audience":"any"`, "audience"},
		{"jwt", `"resource":"https://a.test"`, `"resource":"https://a.test","audience":"any"`, "audience"},
		{"oidc", ``, `"cookie_secret":"a","renew_after":"5m","max_session":"8h"`, ""},
		{"oidc", `"cookie_secret":"a","max_session":"1d"`, `"cookie_secret":"b","max_session":"8h"`, ""},
		{"oidc", `"cookie_secret":"a","renew_after":"5m"`, ``, "renew_after"},
		{
			"oidc", `"renew_after":"5m","max_session":"8h"`, `"renew_after":"0s","max_session":"1d"`,
			"max_session renew_after",
		},
	} {
		before, after := "{"+tt.before+"}", "{"+tt.after+"}"
		got := strings.Join(policyinfo.TraitsOf(tt.policy, []byte(after)).Access.Loosened(before, after), " ")
		if got != tt.want {
			t.Errorf("%s from %s to %s: got %q, want %q", tt.policy, before, after, got, tt.want)
		}
	}
}
