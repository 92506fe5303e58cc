package node

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// awaitBody waits until a path of the admin API responds with a status and some text.
func awaitBody(g *fixture.Gateway, path string, status int, want string) {
	g.T.Helper()
	g.Eventually(func() error {
		if got := g.Do(harness.Request{URL: g.Admin + "/dgate/" + path}); got.Status != status ||
			!strings.Contains(got.Body, want) {
			return fmt.Errorf("%s: %s, want %d with %q", path, got, status, want)
		}
		return nil
	})
}

// A node's own faults fail its probes. Faults that all nodes share fail only cluster ready.
func TestSelfCheck(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	right := "directives file_server\nenv HTTP_PORT\nencryption_key " + strings.Repeat("a1", 32) + "\n"
	wrong := "encryption_key " + strings.Repeat("b2", 32) + "\n"
	first := fixture.Start(t, probedCaddyfile("", right+probedCluster("")))
	first.Put("secret", "upstream", fields{"data": "a value"})
	first.Put("route", "files", fields{"paths": []string{"/files"}, "use": []any{fields{"caddy": "file_server"}}})

	first.Route(
		"port", "",
		`const port = process.env.HTTP_PORT.trim(); export const requestHandler = (ctx) => ctx.response().send(port)`,
		fields{"paths": []string{"/port"}},
	)

	backup := filepath.Join(t.TempDir(), "backup")
	first.CLI("backup", "-o", backup)

	const failure = "the self-check fails (secrets, modules, policies)"
	probes := []string{"readyz", "readyz/traffic", "readyz/startup"}
	g := fixture.Start(t, probedCaddyfile("", wrong+probedCluster("role edge\njoin "+first.Raft)))
	awaitBody(g, "readyz", http.StatusServiceUnavailable, failure)
	g.ExpectStatus(g.Site+"/dgate/readyz/traffic", http.StatusOK) // no other edge could take its traffic

	healthy := fixture.Start(t, probedCaddyfile("", right+probedCluster("role edge\njoin "+first.Raft)))
	for _, probe := range probes {
		awaitBody(g, probe, http.StatusServiceUnavailable, failure)
		first.AwaitStatus(first.Site+"/dgate/"+probe, http.StatusOK)
	}

	if err := healthy.Stop(); err != nil {
		t.Fatal(err)
	}
	awaitBody(g, "metrics", http.StatusOK, `dgate_self_check_ok{check="secrets"} 0`)
	awaitBody(g, "metrics", http.StatusOK, `dgate_self_check_ok{check="leader"} 1`)
	awaitBody(g, "cluster/status", http.StatusOK, "this node cannot load module default/port")
	awaitBody(first, "cluster/status", http.StatusOK, failure)
	g.ExpectCLIError("cannot decrypt secret default/upstream", "restore", backup)
	g.ExpectCLIError("the key is not lost", "restore", backup, "--drop-unreadable", "--yes")
	if out := first.CLI("restore", backup, "--yes"); strings.Contains(out, "decrypt") {
		t.Errorf("with the right key: %s", out)
	}

	first.RestartWith(probedCaddyfile("", wrong+probedCluster("")))
	for _, n := range []*fixture.Gateway{first, g} {
		for _, probe := range probes {
			n.AwaitStatus(n.Site+"/dgate/"+probe, http.StatusOK)
		}
	}

	first.ExpectCLIError(failure, "cluster", "ready")

	g.RestartWith(harness.Replace(
		probedCaddyfile("", right+probedCluster("role edge\njoin "+first.Raft)), "one cluster", "another",
	))
	awaitBody(g, "readyz/startup", http.StatusServiceUnavailable, "secret")
}

// An edge that cannot rebuild its state has an old snapshot, which no route, token or script may use.
func TestIncompleteStateIsNotServed(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	const token = "a-token-that-was-deleted"
	first := fixture.Start(t, probedCaddyfile("", probedCluster("")))
	err := harness.Put(first.Admin+"/dgate/api/v1/token/old", `{"role": "admin", "value": "`+token+`"}`)
	if err != nil {
		t.Fatal(err)
	}

	dir, script := t.TempDir(), filepath.Join(t.TempDir(), "read.js")
	if err := os.WriteFile(script, []byte(`import { getSecret } from "dgate/secret";
		export const requestHandler = async (ctx) => ctx.response().send(await getSecret("old"))`), 0o600); err != nil {
		t.Fatal(err)
	}

	first.Put("secret", "old", fields{"data": "a value"})
	text := probedCaddyfile("", "data_dir "+dir+"\n"+probedCluster("role edge\njoin "+first.Raft))
	g := fixture.Start(t, harness.Replace(
		text, "dgate_probes", "dgate_probes\nhandle /script {\ndgate_js * "+script+"\n}",
	))

	g.AwaitStatus(g.Site+"/dgate/readyz", http.StatusOK)
	g.ExpectStatus(g.Site+"/script", http.StatusOK)
	g.CLI("cluster", "snapshot")
	g.CLI("token", "delete", "old")
	expectToken := func(want int) {
		t.Helper()
		if got := g.Do(harness.Request{
			URL: g.AdminSite() + "/dgate/access", Header: http.Header{"Authorization": {"Bearer " + token}},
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
		g.ExpectStatus(g.Site+path, http.StatusServiceUnavailable)
	}
	if got := g.Do(harness.Request{URL: g.Site + "/script"}); got.Status < http.StatusInternalServerError {
		t.Errorf("a script reads the old state: %s", got)
	}
	if err := first.Start(); err != nil {
		t.Fatal(err)
	}

	g.AwaitStatus(g.Site+"/dgate/readyz/startup", http.StatusOK)
	expectToken(http.StatusUnauthorized)
}

func TestQuotaSurvivesKillDuringShutdown(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	g := fixture.Start(t, probedCaddyfile("shutdown_delay 1h", "data_dir "+dir))
	defer g.Kill() //nolint:errcheck // it would run for an hour
	g.Put("route", "once", fields{
		"paths": []string{"/once"},
		"use":   []any{fields{"rate-limit": fields{"limit": 1, "window": "24h"}}, fields{"caddy": "respond ok"}},
	})

	g.ExpectStatus(g.Site+"/once", http.StatusOK)
	if err := g.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	g.Eventually(func() error {
		files, _ := filepath.Glob(filepath.Join(dir, "rate-limits.journal-*")) // the pattern is valid
		if len(files) == 0 {
			return errors.New("there is no journal")
		}
		if content, err := os.ReadFile(files[0]); len(content) == 0 {
			return errors.Join(errors.New("the journal is empty"), err)
		}
		return nil
	})

	if err := errors.Join(g.Kill(), g.Start()); err != nil {
		t.Fatal(err)
	}
	g.ExpectStatus(g.Site+"/once", http.StatusTooManyRequests)
}

func TestRestoreWaitsForRoutes(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	g := fixture.Start(t, probedCaddyfile("", ""))
	routes := make([]string, 1000) // enough that compiling them outlasts the response
	for i := range routes {
		routes[i] = fmt.Sprintf("- {name: r%[1]d, paths: [/r%[1]d], use: [{caddy: respond r%[1]d}]}\n", i)
	}

	file, backup := filepath.Join(t.TempDir(), "routes.yaml"), filepath.Join(t.TempDir(), "backup")
	if err := os.WriteFile(file, []byte("routes:\n"+strings.Join(routes, "")), 0o600); err != nil {
		t.Fatal(err)
	}
	g.CLI("apply", "-f", file)
	g.CLI("backup", "-o", backup)

	empty := fixture.Start(t, probedCaddyfile("", ""))
	empty.CLI("restore", backup, "--yes")
	empty.ExpectStatus(empty.Site+"/r999", http.StatusOK)
}

// Nodes get new keys one at a time. After each step, every node that takes traffic can read the secrets.
func TestKeysChangeNodeByNode(t *testing.T) {
	mark.Racing(t)
	mark.Long(t)
	t.Parallel()
	first := fixture.Start(t, probedCaddyfile("", probedCluster("")))
	first.Put("secret", "s", fields{"data": "a value"})
	first.Route("s", "", `import { getSecret } from "dgate/secret";
		export const requestHandler = async (ctx) => ctx.response().send(await getSecret("s"))`, fields{
		"paths": []string{"/s"},
	})

	blocks := []string{probedCluster(""), probedCluster("join " + first.Raft)}
	second := fixture.Start(t, probedCaddyfile("", blocks[1]))
	second.AwaitStatus(second.Site+"/dgate/readyz/startup", http.StatusOK)
	nodes, older, newer := []*fixture.Gateway{first, second}, strings.Repeat("a1", 32), strings.Repeat("b2", 32)
	for _, keys := range []string{older, newer + " " + older} {
		for i, g := range nodes {
			err := errors.Join(g.Write(probedCaddyfile("", "encryption_key "+keys+"\n"+blocks[i])), g.Reload())
			if err != nil {
				t.Fatal(err)
			}
			for _, n := range nodes {
				n.AwaitStatus(n.Admin+"/dgate/api/v1/secret?consistency=strong", http.StatusOK)
				n.ExpectStatus(n.Site+"/s", http.StatusOK)
			}
		}
	}

	second.RestartWith(probedCaddyfile("", "encryption_key "+newer+"\n"+blocks[1]))
	second.AwaitStatus(second.Site+"/s", http.StatusOK)

	second.RestartWith(harness.Replace(probedCaddyfile("", blocks[1]), "one cluster", "another"))
	awaitBody(second, "readyz/traffic", http.StatusServiceUnavailable, "secret")
	first.ExpectStatus(first.Site+"/dgate/readyz/traffic", http.StatusOK)
}

// A node that no longer gets changes would accept revoked keys, so it leaves the load balancer.
func TestProbesOfAbandonedNodes(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	first := fixture.Start(t, probedCaddyfile("", probedCluster("")))
	first.Put("secret", "s", fields{"data": "a value"})
	join := func() *fixture.Gateway {
		g := fixture.Start(t, probedCaddyfile("", probedCluster("join "+first.Raft)))
		g.AwaitStatus(g.Site+"/dgate/readyz/startup", http.StatusOK)
		return g
	}

	left := join()
	left.CLI("cluster", "leave")
	awaitBody(left, "readyz/startup", http.StatusServiceUnavailable, "removed")

	lost := join()
	if err := errors.Join(left.Kill(), lost.Kill()); err != nil {
		t.Fatal(err)
	}

	awaitBody(first, "readyz", http.StatusServiceUnavailable, "no leader")
	first.ExpectStatus(first.Site+"/dgate/readyz/traffic", http.StatusOK)
	first.CLI("cluster", "recover", "--yes")
	if err := lost.Start(); err != nil {
		t.Fatal(err)
	}

	awaitBody(lost, "readyz/traffic", http.StatusServiceUnavailable, "recovered")
	first.ExpectStatus(first.Site+"/dgate/readyz/traffic", http.StatusOK)
}
