package session

import "testing"

func TestIgnoreEntry(t *testing.T) {
	for value, want := range map[string]string{
		"rule":                                 "rule",
		"rule:route/a":                         "rule:route/a",
		"rule:1f2e3d":                          "rule",
		"rule:namespace:1f2e3d":                "rule:namespace/shop",
		"rule:route/other/a:1f2e3d":            "rule:route/other/a",
		"rule:document/orders%2Fa%3Ab:1f2e3d":  "rule:document/orders/a:b",
		"rule:document/shop/orders/old:123456": "rule:document/shop/orders/old:123456",
	} {
		if got := ignoreEntry(value, "shop"); got != want {
			t.Errorf("ignoreEntry(%q) = %q, want %q", value, got, want)
		}
	}
}
