package requests

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// socketUpstream serves HTTP/1.1 and h2c at the socket app in a new directory.
func socketUpstream(t *testing.T) (up *harness.Upstream, dir string) {
	t.Helper()
	dir, err := os.MkdirTemp("", "s") //nolint:usetesting // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })

	l, err := net.Listen("unix", dir+"/app")
	if err != nil {
		t.Fatal(err)
	}
	up = harness.NewUpstream(t, "app", harness.HTTP)
	server := &httptest.Server{Listener: l, Config: &http.Server{Handler: up, Protocols: new(http.Protocols)}}
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(server.Close)
	return up, dir
}

func allowingSockets(paths ...string) string {
	return harness.Replace(fixture.Caddyfile, "limits {", "sockets "+strings.Join(paths, " ")+"\nlimits {")
}

func TestUnixSocketService(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	up, dir := socketUpstream(t)
	g, url := fixture.Start(t, allowingSockets(dir+"/app", dir+"/absent")), "unix:"+dir+"/app"
	g.Service("checked", fields{"proxy": fields{"health_checks": fields{"active": fields{"uri": "/"}}}}, url)

	g.Eventually(func() error {
		if up.Requests() == 0 {
			return fmt.Errorf("no health check has arrived: %+v", serviceHealth(g, "checked"))
		}
		return nil
	})

	forEachServiceKind(
		g,
		t,
		"s",
		nil,
		[]string{"unix://" + dir + "/absent", url},
		func(t *testing.T, g *fixture.Gateway, name string) {
			got := g.Echo(
				harness.Request{Method: http.MethodPost, URL: "/" + name + "/a", Body: strings.NewReader("b")},
			)
			if got.Host+got.Path != "localhost/a" || got.Body != "b" {
				t.Errorf("POST over the socket arrived as %+v, want localhost/a with the body b", got)
			}
			if _, err := harness.Talk(strings.Replace(g.Site, "http", "ws", 1)+"/"+name, "hello"); err != nil {
				t.Error(err)
			}
		},
	)

	g.Service("h2c", fields{"http2Only": true}, url)
	g.Route("h2c", "h2c", "", nil)
	g.Route("script", "", `import { service } from "dgate";
		export const requestHandler = () => service("h2c").fetch("/")`, nil)
	for _, route := range []string{"/h2c", "/script"} {
		g.WantText(route, g.Echo(harness.Request{URL: route}).Proto, "HTTP/2")
	}

	g.ExpectCLIError("needs the line: sockets "+dir+"/other", "service", "create", "a", "urls="+url+"/../other")
	g.ExpectCLIError("absolute path", "service", "create", "a", "urls=unix://app")

	file := filepath.Join(dir, "a.yaml")
	if err := os.WriteFile(file, []byte("services: [{name: a, urls: ['"+url+"']}]"), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := g.Command(t.Context(), "caddy", "dgate", "check", file).CombinedOutput(); err != nil {
		t.Errorf("check has no Caddyfile, and must accept the socket: %s", out)
	}

	dynamic := "\nhttp://:{$HTTP_PORT} {\nreverse_proxy {\ndynamic dgate h2c\ntransport http\n}\n}"
	if err := g.LoadConfig(fixture.Caddyfile + dynamic); err != nil {
		t.Fatal(err)
	}

	g.AwaitStatus(g.Site+"/h2c", http.StatusBadGateway)
	g.ExpectStatus("http://127.0.0.1:"+g.Env()["HTTP_PORT"], http.StatusServiceUnavailable)
}

// The admin socket is out of reach even if the Caddyfile lists it, or a link to it.
func TestServiceCannotUseAdminSocket(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	_, dir := socketUpstream(t)
	text := allowingSockets(dir+"/app", dir+"/admin", dir+"/link")
	g := fixture.Start(t, text)
	for _, name := range []string{"app", "admin", "link"} {
		g.Service(name, nil, "unix:"+dir+"/"+name)
		g.Route(name, name, "", nil)
	}

	if err := os.Symlink(dir+"/admin", dir+"/link"); err != nil {
		t.Fatal(err)
	}
	if err := g.LoadConfig(harness.Replace(text, "{$ADMIN_ADDR}", "unix/"+dir+"/admin|0600")); err != nil {
		t.Fatal(err)
	}

	g.AwaitStatus(g.Site+"/app", http.StatusOK)
	for _, name := range []string{"admin", "link"} {
		g.ExpectStatus(g.Site+"/"+name+"/config/", http.StatusBadGateway)
		if err := g.AwaitLog(name + " is Caddy's admin socket"); err != nil {
			t.Error(err)
		}
	}
}
