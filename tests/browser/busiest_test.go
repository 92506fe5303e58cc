package browser

import (
	"net/http"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

func TestBusiestConsumers(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	const acmeKey = "acme-0123456789abcdefghij"
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)

	for _, r := range [][2]string{
		{"service/default/app", `{"urls": ["` + harness.NewUpstream(t, "up", harness.HTTP).URL + `"]}`},
		{"consumer/default/globex", `{}`},
		{"consumer/default/acme", `{}`},
		{"key/default/globex", `{"consumer": "globex", "value": "` + shopKey + `"}`},
		{"key/default/acme", `{"consumer": "acme", "value": "` + acmeKey + `"}`},
		{"route/default/home", `{"paths": ["/home"], "service": "app"}`},
		{"route/default/export", `{"paths": ["/export"], "service": "app",
			"use": [{"key-auth": {}}, {"rate-limit": {"limit": 20, "window": "24h"}}]}`},
	} {
		put(t, c, r[0], r[1])
	}

	send(t, c, 20, "/export", shopKey, http.StatusOK)
	send(t, c, 1, "/export", shopKey, http.StatusTooManyRequests)
	send(t, c, 3, "/export", acmeKey, http.StatusOK)
	send(t, c, 10, "/home?status=503", "", http.StatusServiceUnavailable)

	const cells, ofService = ".busiest tbody tr > *", "globex|20|0|acme|3|0|export|24|0|home|10|0"
	p := openConsole(t, b, c.Site)
	p.press(".ranking.routes button", "home")
	p.see(".inspector h3", "Most requests to service app")
	p.texts(cells, ofService)
	p.show("#/route/default/export")
	p.texts(cells, "globex|21|0|acme|3|0")
	p.show("#/service/default/app")
	p.texts(cells, ofService)
	p.see(".card", "Consumers are fully counted only since")
}
