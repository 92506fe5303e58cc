package requests

import (
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestDirectoryWithoutSlash(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(
		t,
		harness.Replace(fixture.Caddyfile, "\tdgate\n}", "handle_path /outer/* {\ndgate\n}\ndgate\n}"),
	)
	if err := fixture.PutServed(g.Caddy, "namespace/default", `{"errors": "json"}`); err != nil {
		t.Fatal(err)
	}

	g.Service("up", nil, up.URL)
	g.Route("site", "up", "", fields{"paths": []string{"/*"}})
	g.Route("tool", "up", "", fields{"forwardPrefix": true})
	g.Route("page", "up", "", fields{"forwardPrefix": true, "paths": []string{"/page"}})
	g.Route("api", "up", "", nil)
	g.Route("admin", "up", `export const requestModifier = () => new Response("", { status: 403 })`,
		fields{"paths": []string{"/admin/*"}})
	for name, allow := range map[string]string{"ours": "127.0.0.1", "theirs": "192.0.2.1"} {
		guard := fixture.With("ip", fields{"allow": allow})
		g.Route(name, "up", "", fields{"paths": []string{"/" + name + "/*"}, "use": []any{guard}})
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
		got := g.Do(harness.Request{Method: tt.method, URL: tt.path, Header: tt.header})
		if got.Status != tt.status || got.Header.Get("Location") != tt.location {
			t.Errorf("%+v: got %s", tt, got)
		}
		if tt.status != 200 && up.Requests() != before {
			t.Errorf("%+v reached the upstream", tt)
		}
	}

	if out := g.CLI("explain", "GET", "http://localhost/admin"); !strings.Contains(out, "302 Found") {
		t.Errorf("explain does not show the redirect: %s", out)
	}
}

func TestForwardPrefixLeavesOtherApplications(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	for _, name := range []string{"sso", "shop"} {
		g.Service(name, nil, harness.NewUpstream(t, name, harness.HTTP).URL)
	}

	g.Route("sso", "sso", "", fields{"forwardPrefix": true})
	g.Route("account", "sso", "", nil)
	g.Route("shop", "shop", "", fields{"hosts": []string{"shop.test"}})
	g.Route("far", "shop", "", fields{"hosts": []string{"far.test"}})
	g.Route("site", "shop", "", fields{"paths": []string{"/", "/*"}})

	for sent, want := range map[string]string{
		"https://shop.test/shop/in?code=1": "https://shop.test/shop/in?code=1",
		"https://shop.test/account":        "https://shop.test/sso/account",
		"https://shop.test/far":            "https://shop.test/sso/far",
		"https://shop.test/":               "https://shop.test/sso/",
		"/shop/in":                         "/sso/shop/in",
	} {
		if got := clientLocation(g, "/sso/a", sent); got != want {
			t.Errorf("%s became %s, want %s", sent, got, want)
		}
	}

	g.Route("own", "sso", "", fields{"forwardPrefix": true, "ownRedirects": true})
	g.Route("unset", "sso", "", fields{"forwardPrefix": true, "ownRedirects": false})
	g.Route("foreign", "sso", "", fields{"forwardPrefix": true, "foreignRedirects": true})
	for _, tt := range []struct{ path, sent, want string }{
		{"/sso/shop", "/shop/", "/sso/shop/"},
		{"/sso/shop/", "/shop/index.html", "/sso/shop/index.html"},
		{"/sso/shop/%c3%a4", "/shop/%C3%A4/", "/sso/shop/%C3%A4/"},
		{"/sso/shop/in", "/shop/in", "/shop/in"},
		{"/sso/sh", "/shop/", "/shop/"},
		{"/sso/", "/shop/", "/shop/"},
		{"/own/a", "/shop/in", "/own/shop/in"},
		{"/own/a", "/own/b", "/own/b"},
		{"/unset/shop", "/shop/in", "/unset/shop/in"},
		{"/foreign/shop", "/shop/in", "/shop/in"},
		{"/foreign/shop/", "/shop/index.html", "/shop/index.html"},
		{"/foreign/shop", "/shop/", "/foreign/shop/"},
		{"/foreign/shop/a", "/shop/a/", "/foreign/shop/a/"},
		{"/foreign/shop", "/shop/?client=a", "/shop/?client=a"},
		{"/foreign/orders", "/orders/7", "/foreign/orders/7"},
	} {
		const origin = "https://shop.test"
		if got := clientLocation(g, tt.path, origin+tt.sent); got != origin+tt.want {
			t.Errorf("%s: %s became %s, want %s", tt.path, tt.sent, got, tt.want)
		}
	}

	for _, option := range []string{"ownRedirects", "foreignRedirects"} {
		if g.TryPut("route", "whole", fields{"paths": []string{"/w"}, "service": "sso", option: true}) == nil {
			t.Errorf("%s was accepted without forwardPrefix", option)
		}
	}

	both := fields{
		"paths": []string{"/both/*"}, "service": "sso", "stripPath": true, "forwardPrefix": true,
		"ownRedirects": true, "foreignRedirects": true,
	}
	if g.TryPut("route", "both", both) == nil {
		t.Error("ownRedirects was accepted together with foreignRedirects")
	}
}
