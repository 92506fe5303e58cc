package node

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

const canaryToken = "a-token-for-these-tests"

func askingForCanary(path string) harness.Request {
	return harness.Request{URL: path, Header: http.Header{"Cookie": {"a=1; dgate_canary=" + canaryToken + "; b=2"}}}
}

// newPrefix is a change of the service up that shows in the path of an echo.
func newPrefix(up *harness.Upstream) fixture.Operation {
	return fixture.Operation{Kind: "service", Put: fields{"name": "up", "urls": []string{up.URL + "/new"}}}
}

func TestCanaryToken(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, "")
	up := harness.NewUpstream(t, "up", "http")
	g.Service("up", nil, up.URL)
	g.Service("other", nil, up.URL)
	g.Route("open", "up", "", nil)
	g.Route("guarded", "up", "", fixture.Use(fixture.With("key-auth", fields{})))
	g.Route("bystander", "other", "", nil)
	id := g.Try("canary=0&tokenHash="+candidate.HashToken(canaryToken), newPrefix(up)).ID

	inHeader := func(token string) harness.Request {
		return harness.Request{URL: "/open/a", Header: http.Header{"X-Dgate-Canary-Token": {token}}}
	}
	for name, tt := range map[string]struct {
		request              harness.Request
		wantPath, wantCookie string
	}{
		"cookie":           {request: askingForCanary("/open/a"), wantPath: "/new/a", wantCookie: "a=1; b=2"},
		"header":           {request: inHeader(canaryToken), wantPath: "/new/a"},
		"wrong token":      {request: inHeader("wrong"), wantPath: "/a"},
		"no token":         {request: harness.Request{URL: "/open/a"}, wantPath: "/a"},
		"unaffected route": {request: askingForCanary("/bystander/a"), wantPath: "/a", wantCookie: "a=1; b=2"},
	} {
		got := g.Echo(tt.request)
		if token := got.Headers[candidate.TokenHeader]; token != "" {
			t.Errorf("%s: the upstream got the token %q, want none", name, token)
		}
		if got.Path != tt.wantPath || got.Headers["Cookie"] != tt.wantCookie {
			t.Errorf("%s: the upstream got %+v, want %s with the cookie %q", name, got, tt.wantPath, tt.wantCookie)
		}
	}

	for path, want := range map[string]int{"/guarded": http.StatusUnauthorized, "/open?status=500": 500} {
		got := g.Do(askingForCanary(path))
		isMarked := got.Header.Get("X-Dgate-Canary") == id && got.Header.Get("Cache-Control") == "no-store"
		if got.Status != want || !isMarked {
			t.Errorf("%s: got %s, want %d with the canary's ID and no-store", path, got, want)
		}
	}

	report := g.AwaitReport(id, func(r *candidate.Report) bool {
		return r.TokenRequests == 5 && r.TokenAffected == 4 && r.TokenFailed == 1
	})
	if report.Requests != 0 {
		t.Errorf("the report counts %d requests of clients, want 0", report.Requests)
	}
	if report.Canary.Requests != 0 || report.Live.Requests != 0 {
		t.Errorf("the judge has got %+v, want no requests", report.Counts)
	}

	g.Try("canary=0.0000001", newPrefix(up))
	if got := g.Echo(askingForCanary("/open/a")).Path; got != "/new/a" {
		t.Errorf("after a new share, the token gets %s, want /new/a", got)
	}
	g.Try("canary=0.0000001&tokenHash=", newPrefix(up))
	if got := g.Echo(askingForCanary("/open/a")).Path; got != "/a" {
		t.Errorf("a removed token gets %s, want /a", got)
	}
}

func TestCanaryTokenShowsOriginalCacheControl(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, "")
	up := harness.NewUpstream(t, "up", "http")
	g.Service("up", nil, up.URL)
	g.Route("open", "up", "", nil)
	g.Route("default", "up", "", fixture.Use(fixture.With("caddy", "header ?Cache-Control max-age=5")))
	g.Try("canary=0&tokenHash="+candidate.HashToken(canaryToken), newPrefix(up))

	for path, want := range map[string]string{
		"/open/a?header=Cache-Control:public,max-age=600": "public,max-age=600",
		"/open/a?header=Cache-Control:no-store":           "no-store",
		"/open/a":                                         "",
		"/default/a":                                      "max-age=5",
		"/no-route":                                       "",
	} {
		got := g.Do(askingForCanary(path))
		original := strings.Join(got.Header.Values("X-Dgate-Original-Cache-Control"), "|")
		if original != want || got.Header.Get("Cache-Control") != "no-store" {
			t.Errorf("%s: got %v, want no-store, and the original %q", path, got.Header, want)
		}
	}
}

func TestCanaryTokenBypassesCaches(t *testing.T) {
	t.Parallel()
	const site = "{$SITE_PORT} {\n"
	g := fixture.Start(t, harness.Replace(harness.DefaultCaddyfile, site, site+"dgate_cache /front/* {\nttl 1h\n}\n"))
	up := harness.NewUpstream(t, "up", "http")
	g.Service("up", nil, up.URL)
	g.Route("front", "up", "", nil)
	g.Route("step", "up", "", fixture.Use(fixture.With("cache", fields{"ttl": "1h"})))
	const cacheable = "/a?header=Cache-Control:public,max-age=3600"

	g.Try("canary=0&tokenHash="+candidate.HashToken(canaryToken), newPrefix(up))
	g.Echo(harness.Request{URL: "/front" + cacheable})
	if got := g.Echo(askingForCanary("/front" + cacheable)).Path; got != "/new/a" {
		t.Errorf("behind dgate_cache, the token gets %s, want /new/a", got)
	}
	if got := g.Echo(harness.Request{URL: "/front" + cacheable}).Path; got != "/a" {
		t.Errorf("the next client gets %s, want /a", got)
	}

	// The clients of the canary share its entries.
	g.Try("canary=100", newPrefix(up))
	g.Echo(askingForCanary("/step" + cacheable))
	if got := g.Echo(harness.Request{URL: "/step" + cacheable}).Headers["Cookie"]; got != "" {
		t.Errorf("a client gets the response to the cookie %q, want its own", got)
	}
}

// cachingModule responds with the path that the service up gets, and caches it under the request's path.
const cachingModule = `
import { service } from "dgate";
import { getCache, getOrSetCache, setCache } from "dgate/storage";

export async function requestHandler(ctx) {
	const { pathname: key, searchParams: query } = new URL(ctx.request().url);
	const compute = async () => (await service("up").fetch("/a" + (query.has("hold") ? "?hold" : ""))).text();
	if (query.has("refresh") && getCache(key)) setCache(key, await compute());
	if (query.has("provide")) setCache(key, "provided");
	return new Response(await getOrSetCache(key, compute, { shared: query.has("shared") }));
}`

func TestCanaryTokenKeepsStorageApart(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, "")
	held, released := make(chan struct{}), make(chan struct{})
	release := sync.OnceFunc(func() { close(released) })
	up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("hold") {
			close(held)
			<-released
		}
		_, _ = w.Write([]byte(r.URL.Path))
	}))
	defer up.Close()
	defer release()

	g.Service("up", nil, up.URL)
	g.Route("m", "", cachingModule, nil)
	move := fixture.Operation{Kind: "service", Put: fields{"name": "up", "urls": []string{up.URL + "/new"}}}
	g.Try("canary=0&tokenHash="+candidate.HashToken(canaryToken), move)

	expect := func(who string, request harness.Request, want string) {
		t.Helper()
		if got := g.Do(request); got.Body != want {
			t.Errorf("%s: %s gets %s, want %s", request.URL, who, got, want)
		}
	}
	test := func(path, want string) { expect("the test", askingForCanary(path), want) }
	client := func(path, want string) { expect("a client", harness.Request{URL: path}, want) }

	test("/m/cold", "/new/a")
	client("/m/cold", "/a")

	client("/m/warm", "/a")
	test("/m/warm", "/a")
	test("/m/warm?refresh", "/new/a")
	client("/m/warm", "/a")
	test("/m/warm?provide", "provided")
	client("/m/warm", "provided")

	test("/m/shared?shared", "/new/a")
	client("/m/shared?shared", "/new/a")

	// A client neither waits for the test's computation, nor has its value replaced by the result.
	done := make(chan struct{})
	go func() {
		defer close(done)
		test("/m/slow?hold", "/new/a")
	}()
	select {
	case <-held:
	case <-done:
	}
	client("/m/slow", "/a")
	release()
	<-done
	client("/m/slow", "/a")

	test("/m/aborted", "/new/a")
	g.WantText("the abort", g.CLI("candidate", "abort"), "aborted")
	client("/m/aborted", "/a")
}

func TestCanaryTokenIsNotMirrored(t *testing.T) {
	t.Parallel()
	copies := make(chan http.Header, 1)
	mirror := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { copies <- r.Header }))
	defer mirror.Close()

	const site = "{$SITE_PORT} {\n"
	directive := "dgate_mirror /open/* {\nto " + mirror.URL + "\n}\n"
	g := fixture.Start(t, harness.Replace(harness.DefaultCaddyfile, site, site+directive))
	up := harness.NewUpstream(t, "up", "http")
	g.Service("up", nil, up.URL)
	g.Route("open", "up", "", nil)
	g.Try("canary=0&tokenHash="+candidate.HashToken(canaryToken), newPrefix(up))

	request := askingForCanary("/open/a")
	request.Header.Set(candidate.TokenHeader, canaryToken)
	if got := g.Echo(request).Path; got != "/new/a" {
		t.Errorf("behind dgate_mirror, the token gets %s, want /new/a", got)
	}
	if got := <-copies; got.Get("Cookie") != "a=1; b=2" || got.Get(candidate.TokenHeader) != "" {
		t.Errorf("the copy has the header %v, want the other cookies and no token", got)
	}
}

func TestHeldCanaryIsAborted(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, "")
	up := harness.NewUpstream(t, "up", "http")
	g.Service("up", nil, up.URL)

	id := g.Try("canary=0&hold=1s&tokenHash="+candidate.HashToken(canaryToken), newPrefix(up)).ID
	report := g.AwaitReport(id, func(r *candidate.Report) bool { return r.State == candidate.Aborted && !r.Pending })
	g.WantText("the reason", report.Reason, "nobody has continued it")
}

func TestApplyPrintsCanaryToken(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, "")
	fixture.WriteFile(t, g.Caddy, "new.yaml", "routes: [{name: new, paths: [/new], use: [caddy: respond hello]}]")
	g.WantText("without a token", g.CLI("apply", "-f", "new.yaml", "--canary", "0%"), "canary must be a share")

	out := g.CLI("apply", "-f", "new.yaml", "--canary", "0%", "--canary-token")
	cookie := regexp.MustCompile(`dgate_canary=\w+`).FindString(out)
	if got := g.Do(harness.Request{URL: "/new", Header: http.Header{"Cookie": {cookie}}}); got.Body != "hello" {
		t.Fatalf("got %s, want hello with the cookie in:\n%s", got, out)
	}

	status := g.CLI("candidate", "status")
	g.WantText("the status", status, "requests with the token: 1, of which the changes affect 1")
	if _, token, _ := strings.Cut(cookie, "="); strings.Contains(status+g.CLI("history")+g.Log(), token) {
		t.Error("the token shows in the status, the history or the log")
	}
}
