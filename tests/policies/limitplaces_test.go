package policies

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

// Only a change that adds or edits a namespace's limit by user is told that the logins of stored routes come too late.
func TestNamespaceLimitBeforeLoginsOfRoutes(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("up", nil, "http://127.0.0.1:1")
	g.On("/r", fixture.Use(fixture.With("key-auth", fields{})))

	const (
		quota   = "rate-limit: {name: q, limit: 9, window: month"
		gold    = quota + ", plans: {gold: 99}}"
		warning = "quota-before-authentication"
	)
	rules := regexp.MustCompile(`\w+-before-authentication`)

	for _, tt := range []struct{ change, use, want string }{
		{"added", gold, warning},
		{"another step", "caddy: header X-A b, " + gold, ""},
		{"edited", quota + ", plans: {gold: 999}}", warning},
		{"by user", quota + ", by: '{http.auth.user.tags}'}", warning},
		{"by address", quota + ", by: '{client_ip}'}", ""},
		{"beside a plain quota", gold + ", rate-limit: {limit: 9, window: day}", warning},
		{"after a login", "key-auth: {}, " + quota + ", plans: {gold: 5}}", ""},
		{"before the namespace's login", gold + ", key-auth: {}", "step-before-authentication"},
	} {
		fixture.WriteFile(t, g.Caddy, "n.yaml", fmt.Sprintf("namespaces: [{name: default, use: [%s]}]", tt.use))
		out := g.CLI("apply", "-f", "n.yaml")
		if got := strings.Join(rules.FindAllString(out, -1), " "); got != tt.want {
			t.Errorf("%s: got %q, want %q, in\n%s", tt.change, got, tt.want, out)
		}
	}
}

func TestAuditNotesLimitByUnsetPlaceholder(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("up", nil, "http://127.0.0.1:1")
	g.Put("secret", "staff", fields{"data": fixture.AdaHtpasswd})

	const (
		key     = "key-auth: {}, "
		token   = "jwt: {issuer: 'https://127.0.0.1:1', audience: a}"
		limitBy = "rate-limit: {limit: 9, window: 1h, by: "
		byTeam  = limitBy + "'{http.auth.user.team}'}"
		noTeam  = "no step sets {http.auth.user.team}, so rate-limit counts by address"
	)
	for use, want := range map[string]string{
		byTeam:                                   noTeam,
		key + byTeam:                             noTeam,
		key + "caddy: header X-A b, " + byTeam:   noTeam,
		"auth: {any: [key-auth: {}]}, " + byTeam: noTeam,

		key + limitBy + "'{host} {http.auth.user.data.team}'}":                 "so rate-limit ignores it",
		key + "concurrency: {limit: 9, by: '{http.auth.user.team}'}":           "so concurrency counts by address",
		"basic-auth: {secret: staff}, " + limitBy + "'{http.auth.user.tags}'}": "no step sets {http.auth.user.tags}",

		key + limitBy + "'{http.auth.user.tags}'}":      "",
		limitBy + "'{http.auth.user.id}'}":              "",
		token + ", " + byTeam:                           "",
		"auth: {any: [" + key + token + "]}, " + byTeam: "",
	} {
		fixture.WriteFile(t, g.Caddy, "r.yaml", "routes: [{name: r, paths: [/r], service: up, use: ["+use+"]}]")
		g.WantText(use, g.CLI("apply", "-f", "r.yaml"), "applied")

		got := g.CLI("audit", "-o", "table")
		if !strings.Contains(got, want) || strings.Contains(got, "no step sets") != (want != "") {
			t.Errorf("%s: got\n%s\nwant the note %q", use, got, want)
		}
	}
}
