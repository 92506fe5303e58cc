package adminext_test

import (
	"strings"
	"testing"

	_ "github.com/dgate-io/caddy-dgate/handlers" // for dgate_oidc
)

func TestWarningBehindLogin(t *testing.T) {
	login := func(matcher, claim string) string {
		return "dgate_oidc " + matcher + " {\n issuer https://id.test\n client_id a\n" +
			"client_secret 0123456789abcdef\n" + claim + "\n}\n"
	}

	const anybody, everyUser, admins = "ANYBODY WHO REACHES", "every user who can log in", "claim groups admins"
	for site, want := range map[string]string{
		login("", admins) + "dgate_admin":                                   "",
		login("", admins) + "handle /dgate/* {\n dgate_admin\n}":            "",
		login("", "") + "dgate_admin":                                       everyUser,
		login("", "") + "dgate_admin {\n role read {\n" + admins + "\n}\n}": "",
		login("/shop/*", admins) + "dgate_admin":                            anybody,
		"route {\n dgate_admin\n" + login("", admins) + "}":                 anybody,
	} {
		logged, err := validateCaddyfile(t, "http://a {\n"+site+"\n}")
		if err != nil {
			t.Fatal(err)
		}
		for _, warning := range []string{anybody, everyUser} {
			if strings.Contains(logged, warning) != (warning == want) {
				t.Errorf("%s\nwant the warning %q, got:\n%s", site, want, logged)
			}
		}
	}
}
