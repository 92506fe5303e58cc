//go:build deploy

package deploy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
)

// haproxyConfig is that of docs/probes.md. Retries are off, so that they hide no failure.
const haproxyConfig = `
defaults
	mode http
	retries 0
	timeout connect 1m
	timeout client 1m
	timeout server 1m
	timeout check 1m
	default-server check inter 1s fall 2 rise 1
frontend dgate
	bind %[1]s
	http-response set-header X-Server %%s
	http-response set-header X-Pool %%b
	use_backend any if { nbsrv(current) eq 0 }
	default_backend current
backend current
	option httpchk GET %[2]s
%[4]s
backend any
	option httpchk GET %[3]s
%[4]s
`

// haproxyModule stores a document for each request.
const haproxyModule = `import { addDocument } from "dgate/state";
export const requestHandler = async (ctx) => {
  await addDocument({ collection: "writes", id: ctx.pathParam("id"), data: {} });
  ctx.response().send("stored");
};`

// haproxyCluster is three nodes with the packaged Caddyfile, and what their clients have seen.
type haproxyCluster struct {
	t     *testing.T
	nodes []*harness.Caddy

	mu      sync.Mutex
	sent    int
	served  map[string]int // by the name of the server
	written []string       // the ids of acknowledged documents
}

// TestHAProxyRollingUpgrade follows docs/upgrading.md: it upgrades three nodes from the previous release under load,
// changes to the readiness probes, and restarts them again. No request fails, and no write is lost.
func TestHAProxyRollingUpgrade(t *testing.T) {
	t.Parallel()
	previous := os.Getenv("DGATE_OLD_CADDY")
	if previous == "" {
		t.Fatal("DGATE_OLD_CADDY is not set: run bash .ci/deploy")
	}

	c := &haproxyCluster{t: t, served: map[string]int{}}
	for i := range 3 {
		n := harness.New(t, "")
		n.Program, c.nodes = previous, append(c.nodes, n)
		check(t, errors.Join(n.Write(c.caddyfile(i, "dgate_admin /dgate/healthz {\nrequire_token\n}")), n.Start()))
	}

	c.awaitCluster()
	module, err := json.Marshal(map[string]any{"payload": []byte(haproxyModule)})
	check(t, err)
	for _, put := range [][2]string{
		{"collection/default/writes", `{}`},
		{"module/default/write", string(module)},
		{"service/default/up", fmt.Sprintf(`{"urls": [%q]}`, harness.NewUpstream(t, "up", harness.HTTP).URL)},
		{"route/default/write", `{"paths": ["/write/{id}"], "methods": ["POST"], "modules": ["write"]}`},
		{"route/default/read", `{"paths": ["/read"], "methods": ["GET"], "service": "up"}`},
	} {
		check(t, harness.Put(c.nodes[0].Admin+"/dgate/api/v1/"+put[0], put[1]))
	}

	for _, n := range c.nodes {
		n.Program = "" // for its next start
		c.awaitOK(n.Site + "/read")
	}

	c.restartAll("/dgate/healthz", "/dgate/healthz")
	for i, n := range c.nodes {
		check(t, errors.Join(n.Write(c.caddyfile(i, "dgate_probes")), n.Reload()))
	}

	c.restartAll("/dgate/readyz", "/dgate/readyz/traffic")

	for _, n := range c.nodes {
		c.expectWritten(n)
	}
	t.Logf("%d requests, of which %d wrote a document; by server: %v", c.sent, len(c.written), c.served)
	for _, n := range c.nodes {
		check(t, n.Kill()) // without the delay
	}
}

// TestHAProxyPools: an isolated node accepts a revoked key, but gets no requests until the others lose their quorum.
func TestHAProxyPools(t *testing.T) {
	t.Parallel()
	c := &haproxyCluster{t: t}
	for i := range 3 {
		n := harness.New(t, "")
		c.nodes = append(c.nodes, n)
		check(t, errors.Join(n.Write(c.caddyfile(i, "dgate_probes")), n.Start()))
		defer n.Kill() // without the delay
	}

	c.awaitCluster()
	const key = "a-key-that-will-be-revoked"
	api, cutOff := c.nodes[0].Admin+"/dgate/api/v1/", c.nodes[2]
	for _, put := range [][2]string{
		{"consumer/default/ada", `{}`},
		{"key/default/ada", `{"consumer": "ada", "value": "` + key + `"}`},
		{"route/default/open", `{"paths": ["/open"], "public": true, "use": [{"caddy": "respond ok"}]}`},
		{"route/default/keyed", `{"paths": ["/keyed"], "use": [{"key-auth": {}}, {"caddy": "respond ok"}]}`},
	} {
		check(t, harness.Put(api+put[0], put[1]))
	}

	// awaitAll waits until every server of a pool responds with a status.
	awaitAll := func(url string, status int, pool string) {
		t.Helper()
		check(t, harness.Await(func() error {
			for range 2 * len(c.nodes) {
				got, err := harness.Do(t.Context(), harness.Request{URL: url, Header: http.Header{"X-Api-Key": {key}}})
				if err != nil || got.Status != status || got.Header.Get("X-Pool") != pool {
					return errors.Join(err, fmt.Errorf("%s: %v, want %d from the pool %q", url, got, status, pool))
				}
			}
			return nil
		}))
	}

	awaitAll(cutOff.Site+"/keyed", http.StatusOK, "")

	otherSecret := harness.Replace(c.caddyfile(2, "dgate_probes"), "three nodes", "one node")
	check(t, errors.Join(cutOff.Kill(), cutOff.Write(otherSecret), cutOff.Start()))
	check(t, harness.Await(func() error {
		got, err := harness.Do(t.Context(), harness.Request{Method: http.MethodDelete, URL: api + "key/default/ada"})
		if err == nil && got.Status >= http.StatusInternalServerError {
			err = errors.New(got.Body)
		}
		return err
	}))

	c.awaitOK(cutOff.Site + "/dgate/readyz/traffic")
	awaitAll(cutOff.Site+"/keyed", http.StatusOK, "")
	address, stop := c.startHAProxy("/dgate/readyz", "/dgate/readyz/traffic")
	defer stop()
	awaitAll("http://"+address+"/keyed", http.StatusUnauthorized, "current")

	check(t, c.nodes[1].Kill())
	awaitAll("http://"+address+"/open", http.StatusOK, "any")
}

// caddyfile is the packaged one for a node, with a directive that serves the probes.
func (c *haproxyCluster) caddyfile(i int, probes string) string {
	packaged, err := os.ReadFile("../../packaging/Caddyfile")
	check(c.t, err)
	join := ""
	if i > 0 {
		join = "join " + c.nodes[0].Raft
	}

	return strings.NewReplacer(
		"\tdgate {", "admin {$ADMIN_ADDR}\ndefault_bind 127.0.0.1\n"+
			"dgate {\ncluster {\nsecret \"three nodes behind HAProxy\"\nlisten {$RAFT_ADDR}\n"+join+
			"\n}",
		":8080", ":{$SITE_PORT}",
		"dgate_probes", probes,
	).Replace(string(packaged))
}

func (c *haproxyCluster) awaitOK(url string) (got *harness.Answer) {
	check(c.t, harness.Await(func() (err error) {
		if got, err = harness.Get(url); err == nil && got.Status != http.StatusOK {
			err = fmt.Errorf("GET %s: %s", url, got)
		}
		return err
	}))
	return got
}

// awaitCluster waits until any node may fail, and returns the index of the leader.
func (c *haproxyCluster) awaitCluster() (leader int) {
	check(c.t, harness.Await(func() error {
		leader = slices.IndexFunc(c.nodes, func(n *harness.Caddy) bool {
			return c.awaitOK(n.Admin+"/dgate/readyz").Header.Get("X-Raft-State") == "Leader"
		})
		if status := c.awaitOK(c.nodes[max(leader, 0)].Admin + "/dgate/cluster/status").Body; leader < 0 ||
			!strings.Contains(status, `"faultTolerance":1`) {
			return errors.New(status)
		}
		return nil
	}))
	return leader
}

// startHAProxy starts an HAProxy whose two pools check these paths.
func (c *haproxyCluster) startHAProxy(current, fallback string) (address string, stop func()) {
	address, config := ports.Free(c.t), filepath.Join(c.t.TempDir(), "haproxy.cfg")
	var servers strings.Builder
	for i, n := range c.nodes {
		fmt.Fprintf(&servers, "\tserver n%d %s\n", i, strings.TrimPrefix(n.Site, "http://"))
	}
	check(c.t, os.WriteFile(config, fmt.Appendf(nil, haproxyConfig, address, current, fallback, &servers), 0o600))
	haproxy, err := harness.Run(exec.Command("haproxy", "-db", "-f", config), logFile(c.t, "HAProxy"))
	check(c.t, err)
	return address, func() { haproxy.Kill() }
}

// restartAll restarts each node, the leader last, while clients send requests to an HAProxy that checks these paths.
func (c *haproxyCluster) restartAll(current, fallback string) {
	address, stopHAProxy := c.startHAProxy(current, fallback)
	defer stopHAProxy()
	c.awaitOK("http://" + address + "/read")

	ctx, stop := context.WithCancel(c.t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()

	for i := range 8 {
		clients.Go(func() {
			for tick := time.Tick(25 * time.Millisecond); ctx.Err() == nil; <-tick {
				c.request("http://"+address, i%2 == 0)
			}
		})
	}

	leader := c.awaitCluster()
	for _, i := range []int{(leader + 1) % 3, (leader + 2) % 3, leader} {
		check(c.t, c.nodes[i].Restart())
		c.awaitCluster()
		name := fmt.Sprint("n", i)
		before := c.count(name)
		check(c.t, harness.Await(func() error {
			if c.count(name) < before+20 {
				return errors.New("HAProxy sends no requests to " + name)
			}
			return nil
		}))
	}
}

func (c *haproxyCluster) count(server string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.served[server]
}

func (c *haproxyCluster) request(base string, write bool) {
	c.mu.Lock()
	c.sent++
	id := fmt.Sprint("w", c.sent)
	c.mu.Unlock()
	req := harness.Request{Method: http.MethodGet, URL: base + "/read?delay=50ms"}
	if write {
		req = harness.Request{Method: http.MethodPost, URL: base + "/write/" + id}
	}

	got, err := harness.Do(c.t.Context(), req)
	if err != nil || got.Status != http.StatusOK {
		c.t.Errorf("%s %s through HAProxy = %v, %v, want status 200", req.Method, req.URL, got, err)
		return
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.served[got.Header.Get("X-Server")]++
	if write {
		c.written = append(c.written, id)
	}
}

// expectWritten checks that a node has all acknowledged documents.
func (c *haproxyCluster) expectWritten(n *harness.Caddy) {
	const size = 1000
	have := map[string]bool{}
	for offset := 0; offset == len(have); offset += size {
		var page struct{ Data []struct{ ID string } }
		url := fmt.Sprintf(
			"%s/dgate/api/v1/document/default/writes?consistency=strong&limit=%d&offset=%d", n.Admin, size, offset,
		)
		check(c.t, json.Unmarshal([]byte(c.awaitOK(url).Body), &page))
		for _, document := range page.Data {
			have[document.ID] = true
		}
	}

	if lost := slices.DeleteFunc(slices.Clone(c.written), func(id string) bool { return have[id] }); len(lost) > 0 ||
		len(have) == 0 {
		c.t.Errorf("%s has %d documents and lacks %v", n.Admin, len(have), lost)
	}
}
