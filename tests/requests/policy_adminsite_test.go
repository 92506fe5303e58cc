package requests

import (
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// What counts is the handlers that a request has passed, and not those that its site has.
func TestAdminSiteWithoutToken(t *testing.T) {
	t.Parallel()
	const (
		account  = " { me $2a$04$gmdNmyS4ZE4bxijqa3rbv.ZlXi2tP.XuxO1VkThbXVvl4T0MWX4Ia }"
		password = "Basic bWU6cHc="
		foreign  = "Bearer of-a-provider"
		verify   = " APP { uri /verify }"
	)
	cases := map[string]struct {
		rules, authorization string
		want                 int // for a client at 10.0.0.1
	}{
		"nothing":             {"", "", 401},
		"late-rule":           {"error @office 403", "", 401},
		"password":            {"basic_auth" + account, password, 200},
		"password-elsewhere":  {"basic_auth /admin/*" + account, password, 401},
		"bearer-for-password": {"basic_auth /admin/*" + account, foreign, 401},
		"forward":             {"forward_auth" + verify, "", 200},
		"forward-bearer":      {"forward_auth" + verify, foreign, 200},
		"forward-elsewhere":   {"forward_auth /admin/*" + verify, "", 401},
		"bearer-for-forward":  {"forward_auth /admin/*" + verify, foreign, 401},
		"allow":               {"dgate_ip { allow 10.0.0.0/8 }", "", 200},
		"allow-elsewhere":     {"dgate_ip /admin/* { allow 10.0.0.0/8 }", "", 401},
		"allow-all":           {"dgate_ip { allow 0.0.0.0/0 }", "", 401},
		"deny":                {"dgate_ip { deny 192.0.2.0/24 }", "", 401},
	}

	sites := map[string]string{"localhost": "dgate_admin", "ip.localhost": "dgate_ip { deny 192.0.2.1 }; dgate_admin"}
	for name, tt := range cases {
		sites[name] = tt.rules + "; dgate_admin"
	}
	g := startSites(t, sites)

	for name, tt := range cases {
		r := harness.Request{URL: "/dgate/api/v1/route", Header: http.Header{
			"Host": {name}, "X-Forwarded-For": {"10.0.0.1"}, "Authorization": {tt.authorization},
		}}
		if got := g.Do(r); got.Status != tt.want {
			t.Errorf("%s: got %s, want %d", name, got, tt.want)
		}
	}

	for _, host := range []string{"localhost", "ip.localhost"} {
		g.Expect(strings.ReplaceAll(`200 GET /dgate/api/v1/route Host=NAME
			401 GET /dgate/api/v1/route Host=NAME X-Forwarded-For=127.0.0.1
			401 GET /dgate/api/v1/route Host=NAME X-Real-IP=192.0.2.2
			200 GET /dgate/healthz Host=NAME X-Forwarded-For=192.0.2.2`, "NAME", host))
	}

	// A site without options accepts stored tokens from anywhere.
	const token = "the-token-of-the-pipeline"
	g.CLI("token", "create", "ci", "role=read", "value="+token)
	r := harness.Request{URL: "/dgate/access", Header: http.Header{
		"Host": {"nothing"}, "X-Forwarded-For": {"192.0.2.2"}, "Authorization": {"Bearer " + token},
	}}
	g.WantText("with a stored token", g.Do(r).String(), `"role":"read"`)
}
