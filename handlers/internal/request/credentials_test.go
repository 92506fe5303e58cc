package request

import (
	"net/http"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func TestWithholdCookiesKeepsSticky(t *testing.T) {
	for policy, want := range map[string]string{
		`{"policy": "first"}`:  "",
		`{"policy": "cookie"}`: "lb_shop_chat=2",
		`{"policy": "query", "key": "user", "fallback": {"policy": "cookie"}}`: "lb_shop_chat=2",
	} {
		h := http.Header{"Cookie": {"session=1; lb_shop_chat=2"}}
		proxy := `{"load_balancing": {"selection_policy": ` + policy + `}}`
		e := new(Extra)
		e.ClientHeader = h.Clone()
		e.withholdCookies(h, &resource.Service{Namespace: "shop", Name: "chat", Proxy: []byte(proxy)})
		if got := h.Get("Cookie"); got != want {
			t.Errorf("%s: got %q, want %q", policy, got, want)
		}
	}
}
