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

	for _, kind := range []string{"key", "password"} {
		if start := "a " + kind + " of consumer shop works, but "; strings.Count(got, start) != 1 ||
			!strings.Contains(got, start+"looks like") {
			t.Errorf("want one warning about the %s, got:\n%s", kind, got)
		}
	}
}
