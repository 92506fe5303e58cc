package cli_test

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/adminext/admintest"
	"github.com/dgate-io/caddy-dgate/internal/cli"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

func TestCanaryCommands(t *testing.T) {
	sh := newShell(t, map[string]string{
		"s.yaml": "services:\n  - {name: s, urls: [http://a]}\n",
		"t.yaml": "services:\n  - {name: t, urls: [http://a]}\n",
	})

	const plan = "+ service default/s\n1 to create, 0 to change, 0 to delete; 0 resources are as listed\n"
	other := strings.Replace(plan, "default/s", "default/t", 1)
	for _, tt := range []struct {
		line string
		want result
	}{
		{"candidate status", result{1, "", "404 error from server: there is no candidate\n"}},
		{
			"apply -f FILES/s.yaml --canary 0%",
			result{1, plan, "400 error from server: canary must be a share of the clients such as 5%, not \"0%\"\n"},
		},
		{
			"apply -f FILES/s.yaml --canary 5% --rehearse 10s",
			result{1, "", "--rehearse and --canary: choose one of them\n"},
		},
		{"apply -f FILES/s.yaml --step 5m", result{1, "", "--step needs --canary; nothing was applied\n"}},
		{
			"apply -f FILES/s.yaml --canary=",
			result{1, "", "--canary needs a value such as 60s or 5%; nothing was applied\n"},
		},
		{
			"apply -f FILES/s.yaml --canary 5%,50%",
			result{
				1,
				plan,
				"400 error from server: a canary with several shares needs step, the duration of each, such as 5m\n",
			},
		},
		{
			"apply -f FILES/s.yaml --canary 50%,5% --step 1m",
			result{
				1,
				plan,
				"400 error from server: canary must list up to 100 shares in ascending order, such as 5%,25%,90%\n",
			},
		},
		{
			"apply -f FILES/s.yaml --rehearse 1ms",
			result{1, plan, "400 error from server: rehearse must be from 1s to 24h, not \"1ms\"\n"},
		},
		{
			"apply -f FILES/s.yaml --canary 5% --max-errors 2%",
			result{0, plan + "5% of the clients are served by these changes; see dgate-cli candidate status\n", ""},
		},
		{"service list -o table", result{0, "NAME  NAMESPACE\n\n", ""}},
		{
			"candidate promote -o yaml",
			result{
				0,
				"index: 3\nresults:\n  - kind: service\n    key:\n      name: s\n      namespace: default\n    action: created\n    version: 3\n\n",
				"",
			},
		},
		{"candidate abort", result{1, "", "404 error from server: there is no candidate\n"}},
		{"apply -f FILES/s.yaml --canary 5%", result{0, "nothing to change; 1 resource is as listed\n", ""}},
		{
			"apply -f FILES/t.yaml --canary 5%",
			result{0, other + "5% of the clients are served by these changes; see dgate-cli candidate status\n", ""},
		},
		{"candidate abort", result{0, "aborted: all clients are served as before\n", ""}},
		{
			"apply -f FILES/t.yaml --canary 5%",
			result{0, other + "5% of the clients are served by these changes; see dgate-cli candidate status\n", ""},
		},
		{"candidate promote", result{0, "done, at index 7\n", ""}},
	} {
		if diff := cmp.Diff(tt.want, sh.run(t, tt.line)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.line, diff)
		}
	}
}

// Applying the previous files does not stop a canary, so it must not look like a rollback.
func TestApplyOfRevertedCanary(t *testing.T) {
	sh := newShell(t, map[string]string{
		"old.yaml":   "services: [{name: s, urls: [http://a]}]",
		"new.yaml":   "services: [{name: s, urls: [http://b]}]",
		"added.yaml": "services: [{name: t, urls: [http://b]}]",
	})

	sh.run(t, "apply -f FILES/old.yaml")
	const same = "nothing to change; 1 resource is as listed\n"
	text := func(name string) string {
		return "a running canary still changes service default/" + name +
			", and may be promoted; to stop it, run dgate-cli candidate abort"
	}

	for _, tt := range []struct {
		canary, flags string
		want          result
	}{
		{"new", "--yes", result{0, same, "warning: " + text("s") + " [canary-still-running]\n"}},
		{"new", "--rehearse 1s", result{1, same, text("s") + "\n"}},
		{"added", "--canary 5% --prune", result{1, same, text("t") + "\n"}},
		{"added", "--canary 5%", result{0, same, ""}},
	} {
		sh.run(t, "apply --canary 5% -f FILES/"+tt.canary+".yaml")
		if diff := cmp.Diff(tt.want, sh.run(t, "apply -f FILES/old.yaml "+tt.flags)); diff != "" {
			t.Errorf("%s, %s (-want +got):\n%s", tt.canary, tt.flags, diff)
		}
		sh.run(t, "candidate abort")
	}
}

// Just after an abort, healthy nodes have not sent their final counts yet.
func TestWaitForFinalCounts(t *testing.T) {
	app := admintest.New(t)
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/dgate/candidate" {
			app.Handler().ServeHTTP(w, r)
			return
		}
		w.Header().Set("X-DGate-Index", "1")
		report := candidate.Report{ID: "1", Mode: candidate.Canary, State: candidate.Aborted}
		if r.Method == http.MethodPut {
			report.Missing = []string{"n2"}
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"data": report})
	}))
	defer srv.Close()
	var out bytes.Buffer

	program := cli.Program{LookupEnv: emptyEnv}
	args := []string{"apply", "-f", "-", "--canary", "5%", "--wait", "--admin", srv.URL + "/dgate"}
	code := program.Run(t.Context(), args, strings.NewReader("services: [{name: s, urls: [http://a]}]"), &out, &out)
	if code != 2 || !strings.HasSuffix(out.String(), "canary aborted\n") {
		t.Errorf("exit code %d\n%s", code, &out)
	}
}

// The CLI itself aborts a canary at the deadline, so the server knows no cause.
func TestCauseOfAbortAtDeadline(t *testing.T) {
	sh := newShell(t, map[string]string{"s.yaml": "services: [{name: s, urls: [http://a]}]"})

	got := sh.run(t, "apply -f FILES/s.yaml --canary 5% --wait --deadline 1s -o json")

	var plan json.RawMessage
	var report candidate.Report
	output := json.NewDecoder(strings.NewReader(got.Stdout))
	for _, value := range []any{&plan, &report} {
		if err := output.Decode(value); err != nil {
			t.Fatalf("%v in %+v", err, got)
		}
	}
	if !report.HasCause(candidate.CauseInconclusive) {
		t.Errorf("the report lacks the cause: %s", got.Stdout)
	}
}

// TestRehearse: what a rehearsal has found is printed at its end, and an interrupt ends it on the server, too.
func TestRehearse(t *testing.T) {
	ended := time.Now()
	running := candidate.Report{ID: "1", Mode: candidate.Rehearsal, State: candidate.Running, Ends: &ended}
	over := running
	over.State, over.Counts = candidate.Over, candidate.Counts{
		Decided: 12400, Changed: 37, Skipped: 5,
		Undecided: map[string]uint64{"the policy oidc may have side effects": 2}, Findings: []candidate.Finding{
			{
				Text:  "200 → 401, route orders, response from the policy jwt",
				Count: 37,
				Examples: []candidate.Example{
					{Method: "GET", URL: "shop.example/orders/7", Detail: "the request has no token"},
				},
			},
		},
	}

	nothing := running
	nothing.State = candidate.Over
	same := nothing
	same.Decided, same.Verdict, same.Untested = 9, candidate.Unchanged, []candidate.Change{
		{Kind: "route", Key: map[string]string{"namespace": "a", "name": "b"}},
	}

	upstream := nothing
	upstream.Verdict, upstream.Impact = candidate.Changed, candidate.ImpactUpstream
	upstream.Counts = candidate.Counts{Decided: 9, Changed: 2, ChangedUpstream: 2, Findings: []candidate.Finding{
		{Impact: candidate.ImpactUpstream, Text: "a timeout", Count: 2},
	}}

	unsure, both := upstream, upstream
	unsure.Reasons = []string{"why"}
	both.Impact, both.Changed, both.Findings = candidate.ImpactResponse, 3, []candidate.Finding{
		upstream.Findings[0], {Text: "a body", Count: 1},
	}

	const two, timeout = "rehearsal over\n2 of 9 requests would change:\n", "2 differ only in the upstream request or a setting\n      2  a timeout\n"
	const report = `37 of 12400 requests would change:
     37  200 → 401, route orders, response from the policy jwt
         GET shop.example/orders/7: the request has no token
2 more cannot be decided: the policy oidc may have side effects
5 more were skipped because of load
`

	for name, tt := range map[string]struct {
		tried, last candidate.Report
		interrupt   bool
		code        int
		want        string
	}{
		"upstream":        {upstream, upstream, false, 2, two + timeout + "verdict: changed\n"},
		"accept upstream": {upstream, upstream, false, 0, two + timeout + "verdict: changed\n"},
		"accept, undecided": {
			unsure, unsure, false, 4, two + timeout + "responses may change too: why\nverdict: changed\n",
		},
		"accept, response": {
			both,
			both,
			false,
			2,
			"rehearsal over\n3 of 9 requests would change:\n1 would get a different response or write different data\n      1  a body\n" + timeout + "verdict: changed\n",
		},
		"to its end": {over, over, false, 2, "rehearsal over\n" + report},
		"no requests": {
			nothing, nothing, false, 4, "rehearsal over\nno requests were received, so the changes are untested\n",
		},
		"unchanged": {
			same,
			same,
			false,
			0,
			"rehearsal over\n0 of 9 requests would change\nnot exercised by any request: route a/b\nverdict: unchanged\n",
		},
		"interrupted": {running, running, true, 1, "rehearsal running\n0 of 0 requests would change\n"},
	} {
		t.Run(name, func(t *testing.T) {
			app := admintest.New(t)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var deleted atomic.Bool

			srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path != "/dgate/candidate" {
					app.Handler().ServeHTTP(w, r)
					return
				}

				w.Header().Set("X-DGate-Index", "1")
				answer := tt.last
				switch {
				case r.Method == http.MethodPut:
					answer = tt.tried
				case r.Method == http.MethodGet && tt.interrupt: // so it knows that there is a candidate
					cancel()
				}
				if r.Method == http.MethodDelete {
					deleted.Store(true)
				}

				_ = json.NewEncoder(w).Encode(map[string]any{"data": answer})
			}))
			defer srv.Close()
			var stdout, stderr bytes.Buffer

			program := cli.Program{LookupEnv: emptyEnv}
			args := []string{"apply", "-f", "-", "--rehearse", "60s", "--admin", srv.URL + "/dgate"}
			if strings.HasPrefix(name, "accept") {
				args = append(args, "--accept", "upstream")
			}

			code := program.Run(
				ctx, args, strings.NewReader("services: [{name: s, urls: [http://a]}]"), &stdout, &stderr,
			)
			if _, got, _ := strings.Cut(stdout.String(), "as listed\n"); got != tt.want {
				t.Errorf("apply --rehearse printed:\n%s%s\nwant after the plan:\n%s", &stdout, &stderr, tt.want)
			}
			if code != tt.code {
				t.Errorf("apply --rehearse: exit code %d, want %d\n%s%s", code, tt.code, &stdout, &stderr)
			}
			if deleted.Load() != tt.interrupt {
				t.Errorf("apply --rehearse deleted the candidate: %t, want %t", deleted.Load(), tt.interrupt)
			}
		})
	}
}
