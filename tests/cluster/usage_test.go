//go:build cluster

package cluster

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/llmtest"
)

// billing is a cluster whose usage reports are compared with its access logs. An account is written as the name of a
// consumer, or as issuer/subject.
type billing struct {
	*cluster
	random   *rand.Rand
	renames  int
	answered int
}

type bill struct{ Requests, Budget, Input, Cached, CacheWrite, Output int64 }

func startBilling(t *testing.T, program string, random *rand.Rand) *billing {
	b := &billing{cluster: newCluster(t, 3), random: random}
	for _, n := range b.nodes {
		n.Program, n.AccessLog = program, true
	}

	b.start()
	b.change(http.MethodPut, "secret/default/mock", `{"data": "mock-key"}`)
	b.change(http.MethodPut, "secret/default/jwt", `{"data": "`+secret+`"}`)
	b.change(http.MethodPut, "service/default/mock",
		fmt.Sprintf(`{"urls": [%q], "credential": {"secret": "mock"}}`, llmtest.New(t, "mock").URL))
	b.addConsumer("ada")
	b.addConsumer("bob")
	b.addRoute()
	return b
}

// change makes a write, and returns when all running nodes serve it.
func (b *billing) change(method, path, body string) {
	b.t.Helper()
	var index string
	b.must(await(harness.Patience, func() error { // the feature level is raised in the background
		a, err := b.nodes[0].askOK(method, "/api/v1/"+path, body)
		if err == nil {
			index = a.header.Get("X-DGate-Index")
		}
		return err
	}))

	// awaitServing would not do: a write may change nothing, or follow a restore, and no table then gets its index.
	b.must(each(b.running(), func(n *node) error {
		return await(harness.Patience, func() error {
			_, err := n.askOK(http.MethodGet, "/api/v1/namespace/default?index="+index, "")
			return err
		})
	}))
}

func (b *billing) addConsumer(name string) {
	b.change(http.MethodPut, "consumer/default/"+name, `{}`)
	b.change(http.MethodPut, "key/default/"+name, fmt.Sprintf(`{"consumer": %q, "value": %q}`, name, name+secret))
}

func (b *billing) deleteConsumer(name string) {
	b.change(http.MethodDelete, "key/default/"+name, "")
	b.change(http.MethodDelete, "consumer/default/"+name, "")
}

// addRoute stores a route whose last limit rejects some requests that the quotas have admitted.
func (b *billing) addRoute() {
	b.change(http.MethodPut, fmt.Sprint("route/default/r", b.renames), `{"paths": ["/v1/*"], "service": "mock", "use": [
		{"auth": {"any": [{"key-auth": {}}, {"jwt": {"secret": "jwt", "issuer": "one", "audience": "llm"}},
			{"jwt": {"secret": "jwt", "issuer": "two", "audience": "llm"}}]}},
		{"rate-limit": {"limit": 1000000, "window": "month"}},
		{"rate-limit": {"limit": 2000000, "window": "month"}},
		{"rate-limit": {"limit": 1000000000, "window": "month", "count": "tokens"}},
		{"rate-limit": {"limit": 1, "window": "10m", "by": "all"}, "when": "path('/v1/responses')"},
		{"llm": {}}]}`)
}

func credentialOf(account string) http.Header {
	issuer, subject, isUser := strings.Cut(account, "/")
	if !isUser {
		return http.Header{"X-Api-Key": {account + secret}}
	}
	encode := base64.RawURLEncoding.EncodeToString
	token := encode([]byte(`{"alg":"HS256"}`)) + "." +
		encode(fmt.Appendf(nil, `{"iss":%q,"sub":%q,"aud":"llm","exp":9999999999}`, issuer, subject))
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(token))
	return http.Header{"Authorization": {"Bearer " + token + "." + encode(mac.Sum(nil))}}
}

// sendRequests sends a request of each account to each node.
func (b *billing) sendRequests(accounts ...string) {
	for _, n := range b.running() {
		paths := []string{"chat/completions", "messages", "responses"}
		if n.Program != "" { // 0.4.0 shares a count before it knows whether a later limit rejects the request
			paths = paths[:2]
		}

		for _, account := range accounts {
			url := n.Site + "/v1/" + paths[b.random.IntN(len(paths))] + "?account=" + account
			body := fmt.Sprintf(`{"model": "m%d", "stream": %t}`, b.random.IntN(2), b.random.IntN(2) == 0)
			got, err := harness.Do(b.t.Context(), harness.Request{
				Method: http.MethodPost, URL: url, Header: credentialOf(account), Body: strings.NewReader(body),
			})
			b.must(err)
			if got.Status == http.StatusOK {
				b.answered++
			} else if got.Status != http.StatusTooManyRequests {
				b.t.Fatalf("%s on %s: %s", account, n.name, got)
			}
		}
	}
}

// loggedUsage sums up the access logs of all nodes.
func (b *billing) loggedUsage() (all map[string]bill, requests int) {
	all = map[string]bill{}
	for _, n := range b.nodes {
		for line := range strings.Lines(n.Log()) {
			_, account, ok := strings.Cut(gjson.Get(line, "request.uri").Str, "?account=")
			if !ok || gjson.Get(line, "status").Int() != http.StatusOK {
				continue
			}
			tokens := func(kind string) int64 { return gjson.Get(line, "dgate."+kind+"_tokens").Int() }
			sum := all[account]
			all[account] = bill{
				sum.Requests + 1, sum.Budget + tokens("input") + tokens("output"), sum.Input + tokens("input"),
				sum.Cached + tokens("cached"), sum.CacheWrite + tokens("cache_write"), sum.Output + tokens("output"),
			}
			requests++
		}
	}

	return all, requests
}

// reportedUsage sums up a node's reports of both periods, in case a month ends during the test.
func (n *node) reportedUsage(mayLackNode bool) (map[string]bill, error) {
	all := map[string]bill{}
	for _, period := range []string{"previous", "current"} {
		a, err := n.askOK(http.MethodGet, fmt.Sprintf("/api/v1/usage?period=%s&partial=%t", period, mayLackNode), "")
		if err != nil {
			return nil, err
		}

		for _, row := range gjson.GetBytes(a.body, "data.#(used>0)#").Array() {
			account := row.Get("consumer").Str
			if account == "" {
				account = row.Get("issuer").Str + "/" + row.Get("user").Str
			}

			sum := all[account]
			switch {
			case row.Get("model").Exists():
				sum.Input += row.Get("input").Int()
				sum.Cached += row.Get("cached").Int()
				sum.CacheWrite += row.Get("cache_write").Int()
				sum.Output += row.Get("output").Int()
			case row.Get("count").Str == "tokens":
				sum.Budget += row.Get("used").Int()
			default:
				sum.Requests += row.Get("used").Int()
			}

			all[account] = sum
		}
	}

	return all, nil
}

// check waits until the report of each running node of this release equals the access logs.
func (b *billing) check(after string) {
	b.t.Helper()
	b.must(await(harness.Patience, func() error {
		want, requests := b.loggedUsage()
		if requests != b.answered {
			return fmt.Errorf("the logs have %d of %d requests", requests, b.answered)
		}

		return each(b.running(), func(n *node) error {
			if n.Program != "" {
				return nil
			}
			got, err := n.reportedUsage(len(b.running()) < len(b.nodes))
			if diff := cmp.Diff(want, got); err == nil && diff != "" {
				return fmt.Errorf("after %s, the report of %s (-logged +reported):\n%s", after, n.name, diff)
			}
			return err
		})
	}))
}

func (b *billing) anyNode() *node { return b.nodes[b.random.IntN(len(b.nodes))] }

// quotas returns what a node has counted against the limits of ada.
func (b *billing) quotas(n *node) string {
	a, err := n.askOK(http.MethodGet, usagePath, "")
	b.must(err)
	return gjson.GetBytes(a.body, "data.#.used").Raw
}

// moveByBackup restores a backup, twice, into nodes that have lost their data.
func (b *billing) moveByBackup() {
	file := filepath.Join(b.t.TempDir(), "backup")
	var want string
	agree := func() error {
		for _, n := range b.nodes {
			if got := b.quotas(n); got != want {
				return fmt.Errorf("the quotas on %s are %s, want %s", n.name, got, want)
			}
		}
		return nil
	}

	b.must(await(harness.Patience, func() error {
		want = b.quotas(b.nodes[0])
		return agree()
	}))
	b.must(b.anyNode().cli("backup", "-o", file))
	b.must(each(b.nodes, (*node).kill))
	for _, n := range b.nodes {
		b.must(os.RemoveAll(n.DataDir))
	}

	b.start()
	for range 2 {
		n := b.anyNode()
		b.must(await(harness.Patience, func() error { return n.cli("restore", file, "--yes") }))
	}

	b.addRoute() // waits until all nodes serve
	b.must(await(harness.Patience, agree))
}

// disturb runs all operations in a random order, with requests between them.
func (b *billing) disturb() {
	operations := []string{"reset", "rename", "deletion", "crash", "restart", "restore"}
	for _, i := range b.random.Perm(len(operations)) {
		b.sendRequests("ada", "bob", "one/ada", "two/ada")
		b.check("requests")
		switch operations[i] {
		case "reset":
			b.must(b.anyNode().cli("consumer", "usage", "ada", "--reset"))
		case "rename":
			b.change(http.MethodDelete, fmt.Sprint("route/default/r", b.renames), "")
			b.renames++
			b.addRoute()

		case "deletion":
			b.deleteConsumer("bob")
			b.check("deleting bob")
			b.addConsumer("bob")
		case "crash":
			b.must(b.anyNode().kill())
			b.start()

		case "restart":
			b.must(each(b.nodes, (*node).Stop))
			b.start()
		case "restore":
			b.moveByBackup()
		}

		b.check("a " + operations[i])
	}
}

// TestUsageEqualsAccessLog: whatever the operator does, each account's reported requests and tokens equal the sum of
// its access log entries. A node that cannot know that says so.
func TestUsageEqualsAccessLog(t *testing.T) {
	count := rounds(t, 1, 10)
	b := startBilling(t, "", seedtest.Rand(6, 7))
	for range count {
		b.disturb()
	}

	warns := func(format string) bool {
		out, err := b.nodes[0].Command(t.Context(), "dgate-cli", "usage", "--partial", "-o", format).CombinedOutput()
		b.must(err)
		return strings.Contains(string(out), "warning: no data from ")
	}
	if warns("csv") {
		t.Error("the report of a healthy cluster has a warning")
	}

	b.must(each(b.nodes[1:], (*node).kill))
	for _, format := range []string{"csv", "json", "table"} {
		if !warns(format) {
			t.Errorf("as %s, the report of a node that is alone has no warning", format)
		}
	}
}

// TestReportWithoutNodeFails: each report of usage fails while a node is missing, unless a partial one is asked for.
func TestReportWithoutNodeFails(t *testing.T) {
	t.Parallel()
	b := startBilling(t, "", seedtest.Rand(6, 10))
	asked, lost := b.nodes[0], b.nodes[2]
	thisMonth := time.Now().UTC().Format("2006-01")
	reports := [][]string{
		{"usage"},
		{"usage", "--period", thisMonth, "-o", "csv"},
		{"usage", "--shared"},
		{"consumer", "usage", "ada"},
	}
	for _, args := range reports {
		b.must(asked.cli(args...))
	}

	b.must(lost.kill())
	for _, args := range reports {
		out, err := asked.Command(t.Context(), "dgate-cli", args...).CombinedOutput()
		if err == nil || !strings.Contains(string(out), "--partial") || strings.Contains(string(out), "month") {
			t.Errorf("%s: got %v and\n%s\nwant an error that names --partial, and no rows", args, err, out)
		}

		out, err = asked.Command(t.Context(), "dgate-cli", append(args, "--partial")...).CombinedOutput()
		if err != nil || !strings.Contains(string(out), "warning: no data from ") {
			t.Errorf("%s --partial: got %v and\n%s\nwant a warning", args, err, out)
		}
	}

	for _, path := range []string{"/api/v1/usage", usagePath} {
		got, err := harness.Get(asked.Admin + "/dgate" + path)
		if err != nil || got.Status != http.StatusServiceUnavailable {
			t.Errorf("%s: got %s (%v), want 503", path, got, err)
		}
	}
	b.must(asked.cli("consumer", "usage", "ada", "--reset"))
}

// TestUpgradeKeepsUsage: what nodes of the previous release count before and during an upgrade, with a rollback and
// under writes, is billed once.
func TestUpgradeKeepsUsage(t *testing.T) {
	old := previousRelease(t)
	rounds(t, 1, 1)
	b := startBilling(t, old, seedtest.Rand(6, 8))
	b.addConsumer("gone")
	b.sendRequests("ada", "bob", "gone")
	b.deleteConsumer("gone")

	replace := func(n *node, program string) {
		b.must(n.Stop())
		n.Program = program
		b.start()
		for _, plan := range []string{"gold", "free"} {
			b.change(http.MethodPut, "consumer/default/ada", `{"plan": "`+plan+`"}`)
			b.sendRequests("ada", "bob")
		}
		b.check("replacing " + n.name)
	}

	replace(b.nodes[0], "")
	file := filepath.Join(t.TempDir(), "backup")
	b.must(b.nodes[0].cli("backup", "-o", file))
	b.must(b.nodes[1].cli("restore", file, "--yes")) // the previous release can still read it
	replace(b.nodes[0], old)

	b.change(http.MethodPut, "collection/default/"+collection, `{}`)
	writes := startWorkload(t, b.nodes, 3)
	for _, n := range b.nodes {
		replace(n, "")
		writes.awaitMoreWrites(20)
	}
	b.stopAndCheck(writes)

	b.disturb()
}
