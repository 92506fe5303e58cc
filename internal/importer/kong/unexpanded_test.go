package kong_test

import (
	"strings"
	"testing"
)

func TestUnexpandedCredentialsGetOneWarningEach(t *testing.T) {
	got := findings(convert(t, `_format_version: "3.0"
services:
  - name: api
    url: http://api.test
    routes:
      - {name: a, paths: [/a], plugins: [{name: basic-auth}]}
      - {name: b, paths: [/b], plugins: [{name: basic-auth}]}
      - {name: c, paths: [/c], plugins: [{name: key-auth}]}
consumers:
  - username: shop
    keyauth_credentials: [{key: $(SHOP_KEY)}]
    basicauth_credentials: [{username: shop, password: $(SHOP_PASSWORD)}]
`))

	for subject, effect := range map[string]string{
		"a key of consumer shop ":      "gets 401, because it looks like",
		"a password of consumer shop ": "works, but looks like",
	} {
		if strings.Count(got, subject) != 1 || !strings.Contains(got, subject+effect) {
			t.Errorf("want one warning that %s%s a variable, got:\n%s", subject, effect, got)
		}
	}
}
