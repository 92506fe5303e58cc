package tests

import (
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestDirectoryWithoutSlash(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := startGateway(t, strings.Replace(caddyfile, "\tdgate\n}", "handle_path /outer/* {\ndgate\n}\ndgate\n}", 1))
	if err := putServed(g.Caddy, "namespace/default", `{"strictPaths": true, "errors": "json"}`); err != nil {
		t.Fatal(err)
	}
	g.service("up", nil, up.URL)
	g.route("site", "up", "", fields{"paths": []string{"/*"}})
	g.route("tool", "up", "", fields{"forwardPrefix": true})
	g.route("page", "up", "", fields{"forwardPrefix": true, "paths": []string{"/page"}})
	g.route("api", "up", "", nil)
	g.route("admin", "up", `export const requestModifier = () => new Response("", { status: 403 })`,
		fields{"paths": []string{"/admin/*"}})
	for name, allow := range map[string]string{"ours": "127.0.0.1", "theirs": "192.0.2.1"} {
		guard := with("ip", fields{"allow": allow})
		g.route(name, "up", "", fields{"paths": []string{"/" + name + "/*"}, "use": []any{guard}})
	}
	browser := http.Header{"Sec-Fetch-Mode": {"navigate"}}
	for _, tt := range []struct {
		method, path string
		header       http.Header
		status       int
		location     string
	}{
		{"GET", "/tool?a=%20", browser, 302, "/tool/?a=%20"},
		{"GET", "/tool", http.Header{"Accept": {"text/html,*/*"}}, 302, "/tool/"},
		{"GET", "/outer/tool", browser, 302, "/outer/tool/"},
		{"GET", "/tool", nil, 200, ""},
		{"POST", "/tool", browser, 200, ""},
		{"GET", "/tool/", browser, 200, ""},
		{"GET", "/tool/a", browser, 200, ""},
		{"GET", "/page", browser, 200, ""},
		{"GET", "/api", browser, 200, ""},
		{"GET", "/admin", nil, 302, "/admin/"},
		{"POST", "/admin", nil, 400, ""},
		{"GET", "//admin", nil, 400, ""},
		{"GET", "/ours", nil, 200, ""},
		{"GET", "/theirs", nil, 302, "/theirs/"},
	} {
		before := up.Requests()
		got := g.do(harness.Request{Method: tt.method, URL: tt.path, Header: tt.header})
		if got.Status != tt.status || got.Header.Get("Location") != tt.location {
			t.Errorf("%+v: got %s", tt, got)
		}
		if tt.status != 200 && up.Requests() != before {
			t.Errorf("%+v reached the upstream", tt)
		}
	}
	if out := g.cli("explain", "GET", "http://localhost/admin"); !strings.Contains(out, "302 Found") {
		t.Errorf("explain does not show the redirect: %s", out)
	}
}

func TestForwardPrefixLeavesOtherApplications(t *testing.T) {
	t.Parallel()
	g := startGateway(t, caddyfile)
	for _, name := range []string{"sso", "shop"} {
		g.service(name, nil, harness.NewUpstream(t, name, harness.HTTP).URL)
	}
	g.route("sso", "sso", "", fields{"forwardPrefix": true})
	g.route("account", "sso", "", nil)
	g.route("shop", "shop", "", fields{"hosts": []string{"shop.test"}})
	g.route("far", "shop", "", fields{"hosts": []string{"far.test"}})
	g.route("site", "shop", "", fields{"paths": []string{"/", "/*"}})
	for sent, want := range map[string]string{
		"https://shop.test/shop/in?code=1": "https://shop.test/shop/in?code=1",
		"https://shop.test/account":        "https://shop.test/sso/account",
		"https://shop.test/far":            "https://shop.test/sso/far",
		"https://shop.test/":               "https://shop.test/sso/",
		"/shop/in":                         "/sso/shop/in",
	} {
		if got := g.location("/sso/a", sent); got != want {
			t.Errorf("%s became %s, want %s", sent, got, want)
		}
	}
}
