package adminext_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/adminext/admintest"
)

// past is a transaction as the API shows it.
type past struct {
	Index   uint64
	Source  string
	Reverts uint64
	More    int
	Changes []struct {
		Kind, Action string
		Key          map[string]string
		Fields       []struct {
			Field, Lines string
			Old, New     json.RawMessage
		}
	}
}

// readTransactions reads a list of transactions, or one.
func readTransactions(t *testing.T, got answer) (all []past) {
	t.Helper()
	var list struct{ Data []past }
	if json.Unmarshal([]byte(got.body), &list) == nil && got.status == 200 {
		return list.Data
	}

	var one struct{ Data past }
	if err := json.Unmarshal([]byte(got.body), &one); err != nil {
		t.Fatalf("decoding a transaction from %d %s: %v", got.status, got.body, err)
	}
	if got.status != 200 {
		t.Fatalf("reading the history = %d %s, want 200", got.status, got.body)
	}
	return []past{one.Data}
}

func describeTransactions(all []past) (lines []string) {
	for _, p := range all {
		line := p.Source
		for _, c := range p.Changes {
			line += fmt.Sprintf(" %s %s %s", c.Action, c.Kind, c.Key["name"])
			for _, f := range c.Fields {
				field := fmt.Sprintf(" [%s %s>%s %s", f.Field, string(f.Old), string(f.New), f.Lines)
				line += strings.TrimRight(field, " ") + "]"
			}
		}
		lines = append(lines, line)
	}
	return lines
}

func TestHistory(t *testing.T) {
	s := newServer(t)
	const api = "/dgate/api/v1/"
	s.setUp(t,
		"PUT "+api+`service {"name":"s","urls":["http://a"]}`,
		"PUT "+api+`module {"name":"m","payload":"`+base64Of("export const a = 1;\nexport const b = 1;\n")+`"}`,
		"PUT "+api+`secret {"name":"k","data":"hunter22"}`,
		"PUT "+api+`collection {"name":"c"}`,
		"PUT "+api+`document {"id":"d","collection":"c","data":{}}`, // of a program: not kept
	)

	for _, body := range []string{
		`{"kind":"service","put":{"name":"s","urls":["http://b"],"retries":1}},{"kind":"secret","put":{"name":"k","data":"hunter23"}}`,
		`{"kind":"module","put":{"name":"m","payload":"` + base64Of("export const a = 2;\nexport const b = 1;\n") +
			`"}}`,
		`{"kind":"document","put":{"id":"d","collection":"c","data":{"x":1}}}`,
		`{"kind":"service","delete":{"name":"s"}}`,
	} {
		if got := s.send(t, "POST", applyPath, applyBody(body), "X-DGate-Source", "command"); got.status != 200 {
			t.Fatalf("apply of %s = %d %s, want 200", body, got.status, got.body)
		}
	}

	all := readTransactions(t, s.send(t, "GET", "/dgate/history", ""))
	if diff := cmp.Diff([]string{
		"command deleted service s", "command changed document ", "command changed module m",
		"command changed service s changed secret k",
		" created collection c", " created secret k", " created module m", " created service s",
	}, describeTransactions(all)); diff != "" {
		t.Fatalf("history (-want +got):\n%s", diff)
	}

	for query, want := range map[string]int{
		"limit=3": 3, fmt.Sprint("before=", all[5].Index): 2, "kind=secret": 2, "kind=services&name=s": 3,
		"kind=service&name=s&limit=1": 1, "author=eve": 0, "namespace=other": 0,
	} {
		if got := readTransactions(t, s.send(t, "GET", "/dgate/history?"+query, "")); len(got) != want {
			t.Errorf("history?%s lists %q, want %d transactions", query, describeTransactions(got), want)
		}
	}

	show := func(i int) string {
		return describeTransactions(readTransactions(t, s.send(t, "GET", fmt.Sprint("/dgate/history/", all[i].Index), "")))[0]
	}
	for i, want := range map[int]string{
		0: `command deleted service s [urls ["http://b"]>] [retries 1>]`,
		2: "command changed module m [payload > @@ -1,2 +1,2 @@\n-export const a = 1;\n+export const a = 2;\n export const b = 1;\n]",
		3: `command changed service s [urls ["http://a"]>["http://b"]] [retries 3>1] changed secret k [data >]`,
	} {
		if diff := cmp.Diff(want, show(i)); diff != "" {
			t.Errorf("entry %d of the history (-want +got):\n%s", i, diff)
		}
	}

	revert := func(i int, query string) answer {
		return s.send(t, "POST", fmt.Sprintf("/dgate/history/%d/revert%s", all[i].Index, query), "")
	}
	if got := readActions(t, revert(0, "?dryRun=true")); !cmp.Equal(got, []string{"created service default/s"}) {
		t.Errorf("dry run of reverting the deletion = %q, want only the service default/s created", got)
	}
	if got := s.send(t, "GET", api+"service/s", ""); got.status != 404 {
		t.Errorf("GET of the service after the dry run = %d %s, want 404", got.status, got.body)
	}
	if got := revert(3, ""); got.status != 400 || readError(t, got).Code != "conflict" {
		t.Errorf("revert of what has changed since = %d %s, want 400 with the code conflict", got.status, got.body)
	}

	if got := readActions(t, revert(0, "")); !cmp.Equal(got, []string{"created service default/s"}) {
		t.Errorf("revert of the deletion = %q, want only the service default/s created", got)
	}

	again := revert(0, "")
	if again.status != 200 {
		t.Errorf("second revert = %d %s, want 200", again.status, again.body)
	}
	if !strings.Contains(again.body, `"results":[]`) {
		t.Errorf("second revert = %s, want an empty list of results", again.body)
	}
	if want := "everything is as it was before"; !strings.Contains(again.body, want) {
		t.Errorf("second revert = %s, want it to say %q", again.body, want)
	}

	if got := readTransactions(t, s.send(t, "GET", "/dgate/history?limit=1", "")); got[0].Reverts != all[0].Index {
		t.Errorf("latest transaction = %+v, want a revert of %d", got, all[0].Index)
	}

	got := s.send(
		t, "POST", "/dgate/history/rollback",
		fmt.Sprintf(`{"kind":"service","key":{"name":"s"},"version":%d}`, all[7].Index),
	)
	if got := readActions(t, got); !cmp.Equal(got, []string{"changed service default/s"}) {
		t.Errorf("rollback = %q, want only the service default/s changed", got)
	}

	for _, wrong := range []string{
		`GET history/x 400`, `GET history/99999 404`, `POST history/99999/revert 404`, `GET history?limit=2000 400`,
		`GET history?kind=thing 400`,
		`POST history/rollback 400 {}`, `POST history/rollback 400 {"kind":"service","key":{"id":"s"}}`,
		`POST history/rollback 404 {"kind":"service","key":{"name":"x"}}`,
	} {
		parts := strings.SplitN(wrong+" ", " ", 4)
		if got := s.send(t, parts[0], "/dgate/"+parts[1], parts[3]); fmt.Sprint(got.status) != parts[2] {
			t.Errorf(
				"%s %s with the body %q = %d %s, want %s",
				parts[0], parts[1], parts[3], got.status, got.body, parts[2],
			)
		}
	}
}

// A list has not all of a large transaction.
func TestLargeTransaction(t *testing.T) {
	s := newServer(t)
	var ops []string
	for i := range 130 {
		ops = append(ops, fmt.Sprintf(`{"kind":"consumer","put":{"name":"c%d"}}`, i))
	}

	if got := s.send(t, "POST", applyPath, applyBody(ops...)); got.status != 200 {
		t.Fatalf("apply of 130 consumers = %d %s, want 200", got.status, got.body)
	}
	last := readTransactions(t, s.send(t, "GET", "/dgate/history", ""))[0]
	if len(last.Changes) != 100 || last.More != 30 {
		t.Errorf("the list shows %d changes and omits %d, want 100 and 30", len(last.Changes), last.More)
	}

	whole := readTransactions(t, s.send(t, "GET", fmt.Sprint("/dgate/history/", last.Index), ""))[0]
	if len(whole.Changes) != 130 || whole.More != 0 {
		t.Errorf(
			"the transaction by itself shows %d changes and omits %d, want 130 and 0",
			len(whole.Changes), whole.More,
		)
	}
}

func TestHistoryOfNamespaceShowsOnlyWhatTheTokenMayRead(t *testing.T) {
	s := serveSite(t, admintest.New(t), &adminext.Site{RequireToken: true})
	local := s.serveLocally(t)
	const createBoth = `{"kind":"namespace","put":{"name":"a"}},{"kind":"namespace","put":{"name":"b"}}`
	local.setUp(t,
		"POST "+applyPath+" "+applyBody(createBoth),
		`PUT /dgate/api/v1/namespace/b {"tags":["x"]}`,
	)
	local.putTokens(t, "a: read a", "root: admin") // the token a is no resource of the namespace a

	const both = " created namespace a created namespace b"
	for _, tt := range []struct {
		token, query string
		want         []string
	}{
		{"root", "namespace=a", []string{both}},
		{"root", "namespace=b", []string{" changed namespace b", both}},
		{"root", "namespace=b&kind=route", nil},
		{"a", "namespace=a", []string{" created namespace a"}},
		{"a", "namespace=b", nil},
	} {
		got := s.send(t, "GET", "/dgate/history?"+tt.query, "", "Authorization", "Bearer "+tokenValue(tt.token))
		if diff := cmp.Diff(tt.want, describeTransactions(readTransactions(t, got))); diff != "" {
			t.Errorf("history?%s with the token %s (-want +got):\n%s", tt.query, tt.token, diff)
		}
	}
}
