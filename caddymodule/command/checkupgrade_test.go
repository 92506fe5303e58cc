package command

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func TestUpgradeFindingsNameQuotasThatCountedUsers(t *testing.T) {
	steps := map[string]string{
		"key":     `{"key-auth": {}}`,
		"token":   `{"jwt": {"secret": "signing"}}`,
		"quota":   `{"rate-limit": {"limit": 1, "window": "month"}}`,
		"by":      `{"rate-limit": {"limit": 1, "window": "month", "by": "{http.auth.user.id}"}}`,
		"sliding": `{"rate-limit": {"limit": 1, "window": "1h"}}`,
	}
	use := func(names string) string {
		var list []string
		for name := range strings.FieldsSeq(names) {
			list = append(list, steps[name])
		}
		return "[" + strings.Join(list, ",") + "]"
	}

	for _, tt := range []struct {
		namespace, route string
		want             bool
	}{
		{"", "key token quota", true},
		{"quota", "key token", true},
		{"token quota", "key", true},
		{"", "token key quota", false},
		{"quota", "token key", false},
		{"key quota", "token", false},
		{"", "token quota", false},
		{"", "key token by", false},
		{"", "key token sliding", false},
	} {
		got := upgradeFindings([]resource.Object{
			&resource.Namespace{Name: "default", Use: json.RawMessage(use(tt.namespace))},
			routeWith("r", "/r", use(tt.route)),
		})
		if (len(got) == 1) != tt.want {
			t.Errorf("%q and then %q: got %v, want a finding: %t", tt.namespace, tt.route, got, tt.want)
		}
	}
}
