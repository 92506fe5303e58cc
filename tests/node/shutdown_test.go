package node

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/coder/websocket"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// probedCaddyfile has the gateway and the probes on one site, and the admin API on another. It has no grace period,
// so Caddy waits for requests without a limit.
func probedCaddyfile(global, app string) string {
	return `{
	admin {$ADMIN_ADDR}
	default_bind 127.0.0.1
	` + global + `
	dgate {
		` + app + `
	}
}
http://:{$SITE_PORT} {
	dgate_probes
	handle /keyed {
		dgate_key_auth
		respond ok
	}
	dgate
}
http://:{$HTTP_PORT} {
	dgate_admin {
		token secret
	}
}
`
}

func probedCluster(more string) string {
	return "cluster {\nsecret \"three nodes of one cluster\"\nlisten {$RAFT_ADDR}\n" + more + "\n}"
}

// No stream keeps Caddy from exiting, whether it began in this configuration or an earlier one.
func TestStreamsEndAtExit(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(t, probedCaddyfile("", ""))
	g.Service("up", nil, up.URL)
	g.Route("up", "up", "", fields{"paths": []string{"/up"}})
	g.OpenStream(g.Site+"/up?events=1", "text/event-stream")
	if err := errors.Join(g.Write(probedCaddyfile("", "tags reloaded")), g.Reload()); err != nil {
		t.Fatal(err)
	}

	g.OpenStream(g.Site+"/up?events=1", "text/event-stream")
	g.OpenStream(g.Admin+"/dgate/tail", "*/*")
	g.OpenStream(g.AdminSite()+"/dgate/tail", "*/*")
	socket, _, err := websocket.Dial(t.Context(), g.Site+"/up", nil) //nolint:bodyclose // Dial has read it
	if err != nil {
		t.Fatal(err)
	}
	defer socket.CloseNow() //nolint:errcheck // the server has closed it

	upload, stalled := io.Pipe()
	defer stalled.Close()
	go func() {
		_, _ = harness.Do(t.Context(), harness.Request{
			Method: http.MethodPost,
			URL:    g.AdminSite() + "/dgate/cluster/restore",
			Header: fixture.AdminSiteToken(),
			Body:   upload,
		})
	}()

	if err := g.AwaitLog("restoring a backup"); err != nil {
		t.Fatal(err)
	}
	if up.Gone() != 0 {
		t.Error("the reload ended an event stream")
	}
	if err := g.Stop(); err != nil {
		t.Fatal(err)
	}
	if _, _, err := socket.Read(t.Context()); websocket.CloseStatus(err) != websocket.StatusGoingAway {
		t.Errorf("the WebSocket ended with %v, want the status going away", err)
	}
}

// A reload ends the tails of a site, whose token it may have removed, and dgate-cli reconnects. A tail on Caddy's admin
// endpoint continues.
func TestTailAcrossReload(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g := fixture.Start(t, probedCaddyfile("", ""))
	local, site := g.OpenStream(g.Admin+"/dgate/tail", "*/*"), g.OpenStream(g.AdminSite()+"/dgate/tail", "*/*")
	output := filepath.Join(g.Dir, "caddy.log") // for AwaitLog
	cli, err := harness.Run(
		g.Command(t.Context(), "dgate-cli", "tail", "-o", "json", "--admin", g.AdminSite(), "--token", "secret"),
		output,
	)
	if err != nil {
		t.Fatal(err)
	}
	defer cli.Kill()

	shown := func(path string) {
		t.Helper()
		if err := harness.Await(func() error {
			if _, err := harness.Get(g.Site + path); err != nil { // Caddy's old listener may still reset a connection
				return err
			}
			if !strings.Contains(g.Log(), `"path":"`+path+`"`) {
				return errors.New("dgate-cli tail does not show " + path)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}

	shown("/before")
	if err := errors.Join(g.Write(probedCaddyfile("", "tags reloaded")), g.Reload()); err != nil {
		t.Fatal(err)
	}
	if rest, err := io.ReadAll(site); err != nil || !strings.HasSuffix(string(rest), `{"reconnect":true}`+"\n") {
		t.Errorf("end of a tail: %q, %v", rest, err)
	}

	shown("/after")
	for line := ""; !strings.Contains(line, "/after"); {
		if line, err = local.ReadString('\n'); err != nil {
			t.Fatal("the tail on the admin endpoint has ended: ", err)
		}
	}
}

// During shutdown_delay the probes fail, and everything else still works, also on a node that is about to leave.
func TestProbesInShutdownDelay(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	first := fixture.Start(t, probedCaddyfile("", probedCluster("")))
	g := fixture.Start(t, probedCaddyfile(
		"shutdown_delay 1h", probedCluster("role edge\nleave_on_exit\njoin "+first.Raft),
	))
	defer g.Kill() //nolint:errcheck // it would run for an hour

	probes := []string{"/dgate/healthz", "/dgate/readyz", "/dgate/readyz/traffic"}
	for _, probe := range probes {
		if got := g.AwaitStatus(g.Site+probe, http.StatusOK); got.Body != `{"status":"ok"}`+"\n" ||
			got.Header.Get("X-Raft-Leader") != "" {
			t.Errorf("%s shows more than a status: %s", probe, got)
		}
	}

	g.ExpectStatus(g.Site+"/dgate/api/v1/route", http.StatusNotFound)
	if err := errors.Join(g.Signal(syscall.SIGTERM), g.AwaitLog("shutdown scheduled")); err != nil {
		t.Fatal(err)
	}
	for _, probe := range probes {
		for _, base := range []string{g.Site, g.AdminSite(), g.Admin} {
			g.ExpectStatus(base+probe, http.StatusServiceUnavailable)
		}
	}

	g.Route(
		"late", "", `export const requestHandler = (ctx) => ctx.response().send("late")`,
		fields{"paths": []string{"/late"}},
	)
	put := harness.Request{
		Method: http.MethodPut,
		URL:    g.AdminSite() + "/dgate/api/v1/collection/default/late",
		Header: fixture.AdminSiteToken(),
		Body:   strings.NewReader("{}"),
	}
	if got := g.Do(put); got.Status != http.StatusCreated {
		t.Errorf("a write on the admin site: %s", got)
	}

	g.ExpectStatus(g.Site+"/late", http.StatusOK)
	if members := first.Do(harness.Request{
		URL: first.Admin + "/dgate/cluster/members",
	}).Body; !strings.Contains(members, g.Raft) {
		t.Errorf("the node has left during the delay: %s", members)
	}
}

// A voter still responds to its peers while it finishes its requests. A rollout that counted on it would stop a second
// voter, and lose the quorum.
func TestExitingVoterHoldsRollout(t *testing.T) {
	mark.Thorough(t)
	mark.Racing(t)
	t.Parallel()
	first := fixture.Start(t, probedCaddyfile("", probedCluster("")))
	joining := probedCluster("join " + first.Raft)
	fixture.Start(t, probedCaddyfile("", joining))

	exiting := fixture.Start(t, probedCaddyfile("shutdown_delay 1h", joining))
	defer exiting.Kill() //nolint:errcheck // it would run for an hour
	awaitBody(first, "cluster/status", http.StatusOK, `"faultTolerance":1`)
	spare := fixture.Start(t, probedCaddyfile("", joining))
	spare.AwaitStatus(spare.Site+"/dgate/readyz/startup", http.StatusOK)

	if err := exiting.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	awaitBody(spare, "readyz/startup", http.StatusServiceUnavailable, "is shutting down")
	awaitBody(first, "cluster/members", http.StatusOK, `"reachable":true,"exiting":true`)
	awaitBody(first, "cluster/status", http.StatusOK, `"faultTolerance":0`)
	if err := harness.Await(func() error {
		out, err := first.Command(t.Context(), "dgate-cli", "status", "-o", "table", "--admin", first.Admin).Output()
		if err == nil && !strings.Contains(string(out), "shutting down") {
			err = fmt.Errorf("status does not say why no failure is tolerated:\n%s", out)
		}
		return err
	}); err != nil {
		t.Error(err)
	}
}

// A node gets traffic from the moment it has its cluster's resources, and then also without a leader.
func TestProbesOfJoiningNode(t *testing.T) {
	mark.Thorough(t)
	mark.Racing(t)
	t.Parallel()
	block := func(more string) string { return probedCaddyfile("", probedCluster(more)) }
	first := fixture.Start(t, block(""))
	first.Route(
		"hello", "", `export const requestHandler = (ctx) => ctx.response().send("hello")`,
		fields{"paths": []string{"/hello"}},
	)

	g := fixture.Start(t, probedCaddyfile("", "")) // as the Debian package starts it
	g.ExpectStatus(g.Site+"/dgate/readyz/traffic", http.StatusOK)
	if err := errors.Join(g.Write(block("join "+ports.Free(t))), g.Reload()); err != nil {
		t.Fatal(err)
	}

	g.ExpectStatus(g.Site+"/dgate/healthz", http.StatusOK)
	for _, path := range []string{"/hello", "/keyed", "/dgate/readyz/traffic"} {
		g.ExpectStatus(g.Site+path, http.StatusServiceUnavailable)
	}
	expectAdmin := func(status int, paths ...string) {
		t.Helper()
		for _, path := range paths {
			g.ExpectStatus(g.Admin+"/dgate/"+path, status)
		}
	}

	expectReady := func(want bool) {
		t.Helper()
		if out, err := g.Command(
			t.Context(), "dgate-cli", "cluster", "ready", "--admin", g.Admin,
		).CombinedOutput(); (err == nil) != want {
			t.Errorf("cluster ready: %v, %s", err, out)
		}
	}

	data := []string{"cluster/backup", "api/v1/namespace", "api/v1/route/default/hello", "history"}
	expectAdmin(http.StatusServiceUnavailable, data...)
	expectAdmin(http.StatusOK, "", "console/app.js", "access", "metrics", "cluster/status", "cluster/members")

	if err := errors.Join(g.Write(block("join "+first.Raft)), g.Reload()); err != nil {
		t.Fatal(err)
	}
	g.AwaitStatus(g.Site+"/dgate/readyz/traffic", http.StatusOK)
	g.ExpectStatus(g.Site+"/hello", http.StatusOK)
	g.AwaitStatus(g.Site+"/dgate/readyz", http.StatusOK)
	g.AwaitStatus(g.Site+"/dgate/readyz/startup", http.StatusOK)
	expectReady(true)

	if err := errors.Join(first.Kill(), g.Restart()); err != nil {
		t.Fatal(err)
	}
	g.ExpectStatus(g.Site+"/dgate/readyz", http.StatusServiceUnavailable)
	g.ExpectStatus(g.Site+"/dgate/readyz/traffic", http.StatusOK)
	g.ExpectStatus(g.Site+"/hello", http.StatusOK)
	expectAdmin(http.StatusOK, data...)
	expectReady(false)
}
