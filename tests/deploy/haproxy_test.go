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

// haproxyConfig is that of docs/cluster.md. Retries are off, so that they hide no failure.
const haproxyConfig = `
defaults
	mode http
	retries 0
	timeout connect 1m
	timeout client 1m
	timeout server 1m
	timeout check 1m
listen dgate
	bind %s
	http-response set-header X-Server %%s
	option httpchk GET %s
	default-server check inter 1s fall 2 rise 1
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
// changes to the traffic probe, and restarts them again. No request fails, and no write is lost.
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

	c.restartAll("/dgate/healthz")
	for i, n := range c.nodes {
		check(t, errors.Join(n.Write(c.caddyfile(i, "dgate_probes")), n.Reload()))
	}
	c.restartAll("/dgate/readyz/traffic")

	for _, n := range c.nodes {
		c.expectWritten(n)
	}
	t.Logf("%d requests, of which %d wrote a document; by server: %v", c.sent, len(c.written), c.served)
	for _, n := range c.nodes {
		check(t, n.Kill()) // without the delay
	}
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

// restartAll restarts each node, the leader last, while clients send requests to an HAProxy that checks a path.
func (c *haproxyCluster) restartAll(probe string) {
	address, config := ports.Free(c.t), filepath.Join(c.t.TempDir(), "haproxy.cfg")
	lines := []string{fmt.Sprintf(haproxyConfig, address, probe)}
	for i, n := range c.nodes {
		lines = append(lines, fmt.Sprintf("\tserver n%d %s\n", i, strings.TrimPrefix(n.Site, "http://")))
	}
	check(c.t, os.WriteFile(config, []byte(strings.Join(lines, "")), 0o600))
	haproxy, err := harness.Run(exec.Command("haproxy", "-db", "-f", config), logFile(c.t, "HAProxy"))
	check(c.t, err)
	defer haproxy.Kill()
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
		c.t.Errorf("%s %s: %v, %v", req.Method, req.URL, got, err)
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
