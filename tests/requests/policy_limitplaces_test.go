package requests

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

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
