package model

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// TestRehearsalModel checks that the verdict unchanged is sound: after promotion, the same traffic from the same state
// gets the same responses, sends the same upstream requests, and leaves the same documents.
func TestRehearsalModel(t *testing.T) {
	count := mark.Sample(t, sampleCount, caseCount)
	s, seen, cases := start(t, "INFO"), map[string]int{}, 0
	seedtest.Check(t, count, func(t *rapid.T) {
		cases++
		c := &testCase{system: s, subdomain: fmt.Sprint("case", cases), seen: seen}
		c.generator = s.generator.focus(t)
		c.config = c.generator.config(t, cases*1000)
		c.config.subdomains = []string{c.subdomain + "rehearsed", c.subdomain + "promoted"}
		addLedgers(t, c.config)

		data := drawData(t)
		c.admin(t, http.MethodPost, "/apply", operations(nil, data.resources()))
		defer c.emptyLedgers(t)
		c.store(t, c.config)
		var traffic []request

		for range rapid.IntRange(8, 24).Draw(t, "requests") {
			to := c.drawTarget(t)
			if to.upstream == "stream" {
				to.upstream = "no-store"
			}
			traffic = append(traffic, request{c.drawClientFor(t, to, !oneIn(t, "rejected", 4)), to})
		}

		next, nextData := c.config.clone(), maps.Clone(data)
		for range pick(t, "edits", 1, 1, 2) {
			if rapid.Bool().Draw(t, "edits data") {
				name := pick(t, "setting", slices.Sorted(maps.Keys(dataChoices))...)
				nextData[name] = (nextData[name] + 1 + index(
					t, "choice", len(dataChoices[name])-1,
				)) % len(dataChoices[name])
			} else {
				c.generator.edit(t, next)
			}
		}

		before, after := maps.Clone(c.stored), next.resources(c.applications)
		maps.Copy(before, data.resources())
		maps.Copy(after, nextData.resources())
		if maps.Equal(before, after) {
			return
		}

		c.rehearse(t, operations(before, after), traffic, next)
	})

	t.Log(seen)
	if count != caseCount || !seedtest.Default() {
		return
	}

	for _, event := range []string{
		candidate.Changed, candidate.Inconclusive, candidate.Unchanged, "unchanged with writes",
	} {
		if seen[event] == 0 && !t.Failed() {
			t.Errorf("no test case had the outcome %q, want at least one", event)
		}
	}
}

// rehearse rehearses a change with some traffic, and if the verdict allows, promotes it and sends the traffic again.
func (c *testCase) rehearse(t *rapid.T, change string, traffic []request, next config) {
	t.Logf("candidate: %s", change)
	status, report := c.candidate(t, http.MethodPut, "?rehearse=1h", change)
	if status == http.StatusBadRequest { // the edits have only respelled resources
		return
	}
	defer c.candidate(t, http.MethodDelete, "?id="+report.ID, "")

	want, wantLedgers := c.replay(t, "rehearsed", traffic)
	var inScope uint64
	for _, r := range traffic {
		if report.Namespace == "" || report.Namespace == c.config.hosts[r.host] {
			inScope++
		}
	}

	if err := harness.Await(func() error {
		_, report = c.candidate(t, http.MethodGet, "?id="+report.ID, "")
		open := report.Skipped
		for _, n := range report.Undecided {
			open += n
		}
		if report.Decided+open != inScope {
			return errors.New("not all requests are counted: " + toJSON(report))
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}

	t.Logf("report: %s", toJSON(report))
	verdict := report.Verdict
	if verdict == candidate.Inconclusive && len(report.Reasons) == 1 { // only that it is still running
		verdict = candidate.Unchanged
	}

	c.seen[verdict]++
	if verdict != candidate.Unchanged {
		return
	}
	if len(wantLedgers) > 0 {
		c.seen["unchanged with writes"]++
	}

	c.emptyLedgers(t)
	if status, _ := c.candidate(t, http.MethodPost, "/promote?id="+report.ID, ""); status != http.StatusOK {
		t.Fatalf("promote: status %d", status)
	}
	c.stored = next.resources(c.applications)
	got, gotLedgers := c.replay(t, "promoted", traffic)
	if diff := cmp.Diff(want, got) + cmp.Diff(wantLedgers, gotLedgers); diff != "" {
		t.Fatalf("the verdict was unchanged, but (-rehearsed +promoted):\n%s", diff)
	}
}

// candidate sends a request about candidates.
func (s *system) candidate(t reporter, method, rest, body string) (status int, report *candidate.Report) {
	got, err := harness.Do(context.Background(), harness.Request{
		Method: method, URL: s.caddy.Admin + "/dgate/candidate" + rest, Body: strings.NewReader(body),
	})
	if err != nil {
		t.Fatalf("%s candidate%s: %v", method, rest, err)
	}

	var response struct{ Data *candidate.Report }
	if err := json.Unmarshal([]byte(got.Body), &response); err != nil {
		t.Fatalf("%s candidate%s = %s, want JSON: %v", method, rest, got, err)
	}
	if got.Status == http.StatusNotFound {
		return got.Status, response.Data
	}

	if response.Data == nil && !strings.Contains(got.Body, "has no changes") {
		t.Fatalf(`%s candidate%s = %s, want a report, status 404 or "has no changes"`, method, rest, got)
	}
	return got.Status, response.Data
}

// observed is what the client and the upstream see of a request.
type observed struct {
	Request, Body    string
	Status           int
	Header, Upstream http.Header
}

// replay sends traffic to a new subdomain, whose caches are empty. It returns the counts that the ledgers end with.
func (c *testCase) replay(t *rapid.T, round string, traffic []request) (all []observed, ledgers map[string]int) {
	for i, r := range traffic {
		got := c.send(t, c.subdomain+round, fmt.Sprint(c.subdomain, round, i), r, false)
		one := observed{Request: r.String(), Status: got.status, Body: got.body, Header: got.header.Clone()}
		if n := len(got.arrived); n > 0 {
			one.Upstream = got.arrived[n-1].header.Clone()
		}

		for _, name := range []string{
			"Date", "Age", "Cache-Status", "Ratelimit", "X-Page", "X-Request", "X-Request-Id", "X-Forwarded-Host",
		} {
			one.Header.Del(name)
			one.Upstream.Del(name)
		}

		all = append(all, one)
	}

	return all, c.ledgers(t)
}

// ledgers returns the count of each document, by namespace/collection/id.
func (c *testCase) ledgers(t *rapid.T) map[string]int {
	counts := map[string]int{}
	for _, namespace := range namespaceNames {
		var list struct {
			Data []struct {
				ID   string
				Data struct{ N int }
			}
		}

		err := json.Unmarshal([]byte(c.admin(t, http.MethodGet, "/document/"+namespace+"/ledger", "")), &list)
		if err != nil {
			t.Fatal(err)
		}

		for _, doc := range list.Data {
			counts[namespace+"/ledger/"+doc.ID] = doc.Data.N
		}
	}

	return counts
}

func (c *testCase) emptyLedgers(t *rapid.T) {
	for path := range c.ledgers(t) {
		c.admin(t, http.MethodDelete, "/document/"+path, "")
	}
}

// addLedgers puts the module ledger on some routes.
func addLedgers(t *rapid.T, c config) {
	for _, name := range namespaceNames {
		for i := range c.namespaces[name].routes {
			if r := &c.namespaces[name].routes[i]; rapid.Bool().Draw(t, "has ledger") {
				r.use = slices.Insert(r.use, index(t, "position", len(r.use)+1), step{
					policy: "module", module: "ledger", options: object{},
				})
			}
		}
	}
}

// ledgerModule counts the requests of each tenant in a document, and rejects one when the count reaches a limit.
const ledgerModule = `import { addDocument, deleteDocument, getDocument, getDocuments } from "dgate/state";
export const requestModifier = async (ctx) => {
	const id = "of-" + (ctx.request().headers.get("X-Tenant") ?? ""), collection = "ledger";
	const doc = await getDocument(id, collection);
	if (!doc) { %s } else if (doc.data.n < (await getDocument("limit", "settings")).data) { %s } else { %s }
};`

// dataChoices are the alternatives for what lies outside the routing model. The first two of the code are equivalent.
var dataChoices = map[string][]string{
	"first": {
		`await addDocument({ id, collection, data: { n: 1, at: Date.now() } }, { ifVersion: 0 })`,
		`await addDocument({ id, collection, data: { n: 0, at: Date.now() }, increment: { n: 1 } })`,
		`await addDocument({ id, collection, data: { n: 2, at: Date.now() } })`,
		`await addDocument({ id, collection, data: ctx.misspelled() })`,
	},
	"again": {
		`await addDocument({ id, collection, increment: { n: 1 } })`,
		`await addDocument({ id, collection, data: { ...doc.data, n: doc.data.n + 1 } }, { ifVersion: doc.version })`,
		`await addDocument({ id, collection, increment: { n: 2 } })`,
		``,
	},
	"full": {
		`await deleteDocument({ id, collection }); return new Response(String((await getDocuments({ collection })).length), { status: 402 })`,
		`const n = (await getDocuments({ collection })).length; await deleteDocument({ id, collection }); return new Response(String(n - 1), { status: 402 })`,
		`return new Response(String((await getDocuments({ collection })).length - 1), { status: 402 })`,
	},
	"limit":   {"2", "3", "30", "40"},
	"maximum": {"100", "50", "2"},
	"plan":    {"gold", "free", "silver"},
	"secret":  {tokenSecret, "another " + tokenSecret},
}

// dataConfig has an index into each list of dataChoices.
type dataConfig map[string]int

func drawData(t *rapid.T) dataConfig {
	return dataConfig{
		"first": index(t, "first", 2),
		"again": index(t, "again", 2),
		"full":  index(t, "full", 2),
		"limit": index(t, "limit", 3),
	}
}

func (d dataConfig) resources() map[resourceID]string {
	all, chosen := map[resourceID]string{}, func(name string) string { return dataChoices[name][d[name]] }
	for _, namespace := range namespaceNames {
		for id, fields := range map[resourceID]object{
			{"module", namespace, "ledger"}: {
				"payload": fmt.Appendf(nil, ledgerModule, chosen("first"), chosen("again"), chosen("full")),
			},
			{"collection", namespace, "ledger"}: {
				"schema": object{"properties": object{"n": object{"maximum": json.Number(chosen("maximum"))}}},
			},
			{"collection", namespace, "settings"}: {},
			{"consumer", namespace, "ada"}:        {"plan": chosen("plan")},
			{"secret", namespace, "tokens"}:       {"data": chosen("secret")},
		} {
			fields["name"], fields["namespace"] = id.name, namespace
			all[id] = toJSON(fields)
		}

		all[resourceID{"document", namespace, "limit"}] = toJSON(object{
			"id": "limit", "collection": "settings", "namespace": namespace, "data": json.Number(chosen("limit")),
		})
	}

	return all
}

// operations returns the body of a request that turns some resources into others.
func operations(before, after map[resourceID]string) string {
	var all []string
	for id, fields := range after {
		if before[id] != fields {
			all = append(all, `{"kind":"`+id.kind+`","put":`+fields+`}`)
		}
	}

	for id := range before {
		if after[id] == "" {
			all = append(
				all, toJSON(object{"kind": id.kind, "delete": object{"namespace": id.namespace, "name": id.name}}),
			)
		}
	}

	slices.Sort(all)
	return `{"operations": [` + strings.Join(all, ",") + `]}`
}
