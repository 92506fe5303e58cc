package tests

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func (g *gateway) restartWith(text string) {
	g.t.Helper()
	if err := errors.Join(g.Write(text), g.Restart()); err != nil {
		g.t.Fatal(err)
	}
}

// awaitBody waits until a path of the admin API responds with a status and some text.
func (g *gateway) awaitBody(path string, status int, want string) {
	g.t.Helper()
	g.eventually(func() error {
		if got := g.do(harness.Request{URL: g.Admin + "/dgate/" + path}); got.Status != status ||
			!strings.Contains(got.Body, want) {
			return fmt.Errorf("%s: %s, want %d with %q", path, got, status, want)
		}
		return nil
	})
}

// expectCLIError runs dgate-cli, which must fail with some text.
func (g *gateway) expectCLIError(want string, args ...string) {
	g.t.Helper()
	out, err := g.Command(g.t.Context(), "dgate-cli", append(args, "--admin", g.Admin)...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), want) {
		g.t.Errorf("%v: %v, %s; want %q", args, err, out, want)
	}
}

// A node's own faults fail its probes. Faults that all nodes share fail only cluster ready.
func TestSelfCheck(t *testing.T) {
	t.Parallel()
	right := "directives file_server\nenv HTTP_PORT\nencryption_key " + strings.Repeat("a1", 32) + "\n"
	wrong := "encryption_key " + strings.Repeat("b2", 32) + "\n"
	first := startGateway(t, probedCaddyfile("", right+probedCluster("")))
	first.put("secret", "upstream", fields{"data": "a value"})
	first.put("route", "files", fields{"paths": []string{"/files"}, "use": []any{fields{"caddy": "file_server"}}})
	first.route(
		"port", "",
		`const port = process.env.HTTP_PORT.trim(); export const requestHandler = (ctx) => ctx.response().send(port)`,
		fields{"paths": []string{"/port"}},
	)
	backup := filepath.Join(t.TempDir(), "backup")
	first.cli("backup", "-o", backup)

	const failure = "the self-check fails (secrets, modules, policies)"
	probes := []string{"readyz", "readyz/traffic", "readyz/startup"}
	g := startGateway(t, probedCaddyfile("", wrong+probedCluster("role edge\njoin "+first.Raft)))
	g.awaitBody("readyz", http.StatusServiceUnavailable, failure)
	g.expectStatus(g.Site+"/dgate/readyz/traffic", http.StatusOK) // no other edge could take its traffic
	healthy := startGateway(t, probedCaddyfile("", right+probedCluster("role edge\njoin "+first.Raft)))
	for _, probe := range probes {
		g.awaitBody(probe, http.StatusServiceUnavailable, failure)
		first.awaitStatus(first.Site+"/dgate/"+probe, http.StatusOK)
	}
	if err := healthy.Stop(); err != nil {
		t.Fatal(err)
	}
	g.awaitBody("metrics", http.StatusOK, `dgate_self_check_ok{check="secrets"} 0`)
	g.awaitBody("metrics", http.StatusOK, `dgate_self_check_ok{check="leader"} 1`)
	g.awaitBody("cluster/status", http.StatusOK, "this node cannot load module default/port")
	first.awaitBody("cluster/status", http.StatusOK, failure)
	g.expectCLIError("cannot decrypt secret default/upstream", "restore", backup)
	if out := first.cli("restore", backup, "--yes"); strings.Contains(out, "decrypt") {
		t.Errorf("with the right key: %s", out)
	}

	first.restartWith(probedCaddyfile("", wrong+probedCluster("")))
	for _, n := range []*gateway{first, g} {
		for _, probe := range probes {
			n.awaitStatus(n.Site+"/dgate/"+probe, http.StatusOK)
		}
	}
	first.expectCLIError(failure, "cluster", "ready")

	g.restartWith(strings.Replace(
		probedCaddyfile("", right+probedCluster("role edge\njoin "+first.Raft)), "one cluster", "another", 1,
	))
	g.awaitBody("readyz/startup", http.StatusServiceUnavailable, "secret")
}

// An edge that cannot rebuild its state has an old snapshot, which no route, token or script may use.
func TestIncompleteStateIsNotServed(t *testing.T) {
	t.Parallel()
	const token = "a-token-that-was-deleted"
	first := startGateway(t, probedCaddyfile("", probedCluster("")))
	if err := harness.Put(
		first.Admin+"/dgate/api/v1/token/old", `{"role": "admin", "value": "`+token+`"}`,
	); err != nil {
		t.Fatal(err)
	}
	dir, script := t.TempDir(), filepath.Join(t.TempDir(), "read.js")
	if err := os.WriteFile(script, []byte(`import { getSecret } from "dgate/secret";
		export const requestHandler = async (ctx) => ctx.response().send(await getSecret("old"))`), 0o600); err != nil {
		t.Fatal(err)
	}
	first.put("secret", "old", fields{"data": "a value"})
	text := probedCaddyfile("", "data_dir "+dir+"\n"+probedCluster("role edge\njoin "+first.Raft))
	g := startGateway(t, strings.Replace(
		text, "dgate_probes", "dgate_probes\nhandle /script {\ndgate_js * "+script+"\n}", 1,
	))
	g.awaitStatus(g.Site+"/dgate/readyz", http.StatusOK)
	g.expectStatus(g.Site+"/script", http.StatusOK)
	g.cli("cluster", "snapshot")
	g.cli("token", "delete", "old")
	expectToken := func(want int) {
		t.Helper()
		if got := g.do(harness.Request{
			URL: g.adminSite() + "/dgate/access", Header: http.Header{"Authorization": {"Bearer " + token}},
		}); got.Status != want {
			t.Errorf("the deleted token gets %s, want %d", got, want)
		}
	}
	if err := errors.Join(
		first.Kill(), g.Kill(), os.Remove(filepath.Join(dir, "state.db")),
		os.Remove(filepath.Join(dir, "commit-index")), g.Start(),
	); err != nil {
		t.Fatal(err)
	}
	expectToken(http.StatusServiceUnavailable)
	for _, path := range []string{"/any", "/dgate/readyz", "/dgate/readyz/traffic", "/dgate/readyz/startup"} {
		g.expectStatus(g.Site+path, http.StatusServiceUnavailable)
	}
	if got := g.do(harness.Request{URL: g.Site + "/script"}); got.Status < http.StatusInternalServerError {
		t.Errorf("a script reads the old state: %s", got)
	}
	if err := first.Start(); err != nil {
		t.Fatal(err)
	}
	g.awaitStatus(g.Site+"/dgate/readyz/startup", http.StatusOK)
	expectToken(http.StatusUnauthorized)
}

func TestQuotaIsSavedAtSignal(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	g := startGateway(t, probedCaddyfile("shutdown_delay 1h", "data_dir "+dir))
	defer g.Kill() //nolint:errcheck // it would run for an hour
	g.put("route", "once", fields{
		"paths": []string{"/once"},
		"use":   []any{fields{"rate-limit": fields{"limit": 1, "window": "24h"}}, fields{"caddy": "respond ok"}},
	})
	g.expectStatus(g.Site+"/once", http.StatusOK)
	if err := g.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	signaled := time.Now()
	g.eventually(func() error {
		_, err := os.Stat(filepath.Join(dir, "rate-limits"))
		return err
	})
	if time.Since(signaled) > 50*time.Second {
		t.Error("only the save of every minute has written the counts")
	}
	if err := errors.Join(g.Kill(), g.Start()); err != nil {
		t.Fatal(err)
	}
	g.expectStatus(g.Site+"/once", http.StatusTooManyRequests)
}

func TestRestoreWaitsForRoutes(t *testing.T) {
	t.Parallel()
	g := startGateway(t, probedCaddyfile("", ""))
	routes := make([]string, 1000) // enough that compiling them outlasts the response
	for i := range routes {
		routes[i] = fmt.Sprintf("- {name: r%[1]d, paths: [/r%[1]d], use: [{caddy: respond r%[1]d}]}\n", i)
	}
	file, backup := filepath.Join(t.TempDir(), "routes.yaml"), filepath.Join(t.TempDir(), "backup")
	if err := os.WriteFile(file, []byte("routes:\n"+strings.Join(routes, "")), 0o600); err != nil {
		t.Fatal(err)
	}
	g.cli("apply", "-f", file)
	g.cli("backup", "-o", backup)
	empty := startGateway(t, probedCaddyfile("", ""))
	empty.cli("restore", backup, "--yes")
	empty.expectStatus(empty.Site+"/r999", http.StatusOK)
}

// Nodes get new keys one at a time. After each step, every node that takes traffic can read the secrets.
func TestKeysChangeNodeByNode(t *testing.T) {
	t.Parallel()
	first := startGateway(t, probedCaddyfile("", probedCluster("")))
	first.put("secret", "s", fields{"data": "a value"})
	first.route("s", "", `import { getSecret } from "dgate/secret";
		export const requestHandler = async (ctx) => ctx.response().send(await getSecret("s"))`, fields{
		"paths": []string{"/s"},
	})
	blocks := []string{probedCluster(""), probedCluster("join " + first.Raft)}
	second := startGateway(t, probedCaddyfile("", blocks[1]))
	second.awaitStatus(second.Site+"/dgate/readyz/startup", http.StatusOK)
	nodes, older, newer := []*gateway{first, second}, strings.Repeat("a1", 32), strings.Repeat("b2", 32)
	for _, keys := range []string{older, newer + " " + older} {
		for i, g := range nodes {
			if err := errors.Join(
				g.Write(probedCaddyfile("", "encryption_key "+keys+"\n"+blocks[i])), g.Reload(),
			); err != nil {
				t.Fatal(err)
			}
			for _, n := range nodes {
				n.awaitStatus(n.Admin+"/dgate/api/v1/secret?consistency=strong", http.StatusOK)
				n.expectStatus(n.Site+"/s", http.StatusOK)
			}
		}
	}
	second.restartWith(probedCaddyfile("", "encryption_key "+newer+"\n"+blocks[1]))
	second.awaitStatus(second.Site+"/s", http.StatusOK)

	second.restartWith(strings.Replace(probedCaddyfile("", blocks[1]), "one cluster", "another", 1))
	second.awaitBody("readyz/traffic", http.StatusServiceUnavailable, "secret")
	first.expectStatus(first.Site+"/dgate/readyz/traffic", http.StatusOK)
}

// A node that no longer gets changes would accept revoked keys, so it leaves the load balancer.
func TestProbesOfAbandonedNodes(t *testing.T) {
	t.Parallel()
	first := startGateway(t, probedCaddyfile("", probedCluster("")))
	first.put("secret", "s", fields{"data": "a value"})
	join := func() *gateway {
		g := startGateway(t, probedCaddyfile("", probedCluster("join "+first.Raft)))
		g.awaitStatus(g.Site+"/dgate/readyz/startup", http.StatusOK)
		return g
	}
	left := join()
	left.cli("cluster", "leave")
	left.awaitBody("readyz/startup", http.StatusServiceUnavailable, "removed")

	lost := join()
	if err := errors.Join(left.Kill(), lost.Kill()); err != nil {
		t.Fatal(err)
	}
	first.awaitBody("readyz", http.StatusServiceUnavailable, "no leader")
	first.expectStatus(first.Site+"/dgate/readyz/traffic", http.StatusOK)
	first.cli("cluster", "recover", "--yes")
	if err := lost.Start(); err != nil {
		t.Fatal(err)
	}
	lost.awaitBody("readyz/traffic", http.StatusServiceUnavailable, "recovered")
	first.expectStatus(first.Site+"/dgate/readyz/traffic", http.StatusOK)
}
