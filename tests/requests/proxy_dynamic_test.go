package requests

import (
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// A service gives upstreams to reverse proxies of Caddy, as long as its addresses are all it needs.
func TestDynamicUpstreams(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g := fixture.Start(t, harness.Replace(fixture.Caddyfile, "dgate\n}", `reverse_proxy /plain {
		dynamic dgate plain
		lb_policy round_robin # by default, one upstream may get every request by chance
	}
	reverse_proxy /named {
		dynamic dgate default/plain
	}
	reverse_proxy /nothing {
		dynamic dgate nowhere/nothing
	}
	reverse_proxy /more {
		dynamic dgate more
	}
	reverse_proxy /able {
		dynamic dgate more
		transport http {
			dial_timeout 1s
			tls_insecure_skip_verify
		}
	}
}`))

	a, b := harness.NewUpstream(t, "a", harness.HTTP), harness.NewUpstream(t, "b", harness.HTTP)
	tls := harness.NewUpstream(t, "tls", harness.TLS)
	served := func(path string) map[string]bool {
		t.Helper()
		names := map[string]bool{}
		for range 12 {
			names[g.Echo(harness.Request{URL: path}).Upstream] = true
		}
		return names
	}

	unavailable := func(path, why string) {
		t.Helper()
		if answer := g.Do(harness.Request{URL: path}); answer.Status != http.StatusServiceUnavailable {
			t.Errorf("GET %s: want 503 (%s), got %s", path, why, answer)
		}
		if err := g.AwaitLog(regexp.QuoteMeta(why)); err != nil {
			t.Errorf("waiting for the log to explain the failure of %s: %v", path, err)
		}
	}

	unavailable("/plain", "service not found: default/plain")
	g.Service("plain", nil, a.URL)
	for _, path := range []string{"/plain", "/named"} {
		if got := served(path); !got["a"] || len(got) != 1 {
			t.Errorf("%s is served by %v, want only a", path, got)
		}
	}

	g.Service("plain", nil, a.URL, b.URL)
	if got := served("/plain"); len(got) != 2 {
		t.Errorf("after adding a URL, /plain is served by %v, want both upstreams", got)
	}
	unavailable("/nothing", "service not found: nowhere/nothing")

	for need, f := range map[string]fields{
		"TLS":                          {"urls": []string{tls.URL}},
		"the path or query of its URL": {"urls": []string{a.URL + "/base"}},
		"its timeouts":                 {"urls": []string{a.URL}, "requestTimeout": "1s"},
		"HTTP/2 without TLS":           {"urls": []string{a.URL}, "http2Only": true},
		"its proxy settings":           {"urls": []string{a.URL}, "proxy": fields{"flush_interval": -1}},
	} {
		g.Put("service", "more", f)
		unavailable("/more", "service default/more needs "+need)
	}

	g.Service("more", nil, tls.URL)
	if got := served("/able"); !got["tls"] {
		t.Errorf("with a transport of its own, /able is served by %v, want the upstream tls", got)
	}

	// What is wrong already when a configuration is loaded is said then.
	if err := g.Write(harness.Replace(
		fixture.Caddyfile, "dgate\n}", "reverse_proxy {\n\t\tdynamic dgate more\n\t}\n}",
	)); err != nil {
		t.Fatal(err)
	}
	if err := g.Reload(); err != nil {
		t.Fatal(err)
	}
	if err := g.AwaitLog("requests will get 503"); err != nil {
		t.Error(err)
	}
}

// No service leads a reverse proxy to Caddy's own admin endpoint, however it is written.
func TestDynamicUpstreamsAreNotTheAdmin(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, harness.Replace(fixture.Caddyfile, "dgate\n}", `handle /php {
		reverse_proxy {
			dynamic dgate up
			transport fastcgi {
				root /
			}
		}
	}
	handle /own/* {
		uri strip_prefix /own
		reverse_proxy {
			dynamic dgate up
			transport http {
				dial_timeout 1s
			}
		}
	}
	handle /direct/* {
		uri strip_prefix /direct
		reverse_proxy {
			dynamic dgate up
			transport dgate
		}
	}
	reverse_proxy {
		dynamic dgate up
	}
}`))

	_, port, err := net.SplitHostPort(strings.TrimPrefix(g.Admin, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	for _, host := range []string{"127.0.0.1", "localhost", "0.0.0.0", "::", "::ffff:127.0.0.1"} {
		g.Service("up", nil, "http://"+net.JoinHostPort(host, port))
		for _, path := range []string{"/config/", "/own/config/", "/direct/config/", "/php"} {
			got := g.Do(harness.Request{URL: path, Header: http.Header{"Host": {"127.0.0.1:" + port}}})
			if got.Status != http.StatusBadGateway && got.Status != http.StatusServiceUnavailable {
				t.Errorf("GET %s with the admin port of %s as upstream: want 502 or 503, got %s", path, host, got)
			}
			if got.Body != "" {
				t.Errorf("GET %s with the admin port of %s as upstream: want no body, got %s", path, host, got)
			}
		}
	}

	if got := strings.Count(g.Log(), "it is an administrative address of this server"); got < 20 {
		t.Errorf("the log has %d refusals of the admin address, want at least 20", got)
	}

	// Transports that dial for themselves get what the name stands for.
	_, port, err = net.SplitHostPort(fixture.FastCGI(t))
	if err != nil {
		t.Fatal(err)
	}

	g.Service("up", nil, "http://localhost:"+port)
	if got := g.Do(harness.Request{URL: "/php"}); got.Body != "php says " {
		t.Errorf(`GET from a FastCGI server at localhost: want the body "php says ", got %s`, got)
	}
}
