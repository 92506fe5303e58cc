package node

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// clockVariable sets the clock by which quotas expire, in a Caddy that runs from this test binary.
const clockVariable = "DGATE_TEST_CLOCK"

func init() {
	if now, err := time.Parse(time.RFC3339Nano, os.Getenv(clockVariable)); err == nil {
		clock.Set(now)
	}
}

// writeTime returns when the fixture's node stopped, which tar has preserved.
func (s *stored) writeTime() time.Time {
	info, err := os.Stat(filepath.Join(s.dir(), "dgate", "rate-limits"))
	s.must(err)
	return info.ModTime().Add(time.Second) // tar drops the fraction
}

// backupTime returns when a backup was made.
func (s *stored) backupTime(backup string) time.Time {
	data, err := os.ReadFile(backup)
	s.must(err)
	header, _, err := state.VerifyBackup(bytes.NewReader(data))
	s.must(err)
	return header.Taken
}

// listResources adds listed.yaml to the Caddyfile.
func (s *stored) listResources() {
	text, err := os.ReadFile("../testdata/formats/listed.yaml")
	s.must(err)
	s.must(os.WriteFile(filepath.Join(s.Dir, "listed.yaml"), text, 0o600))
	s.Setenv("RESOURCES", "resources listed.yaml")
}

// checkListed checks that the node knows it has applied listed.yaml before, and so keeps the later changes.
func (s *stored) checkListed() {
	s.must(s.AwaitLog(`skipping resources that were changed or deleted`))
	var route struct{ Tags []string }
	s.getAdminData("/api/v1/route/default/listed", &route)
	s.checkEqual("the tags of the listed route", []string{"edited"}, route.Tags)
	s.get("/calendar", 401, "X-API-Key", "fixture-key-listed-in-a-file")
}

// getAdminData reads the data of a response of the admin API.
func (s *stored) getAdminData(path string, data any) {
	s.t.Helper()
	got, err := harness.Get(s.Admin + "/dgate" + path)
	s.must(err)
	if err := json.Unmarshal([]byte(got.Body), &struct{ Data any }{data}); err != nil || got.Status != 200 {
		s.t.Fatalf("GET %s = %s (decoding: %v), want 200 with data that fits %T", path, got, err, data)
	}
}

func (s *stored) checkEqual(what string, want, got any) {
	s.t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		s.t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

// checkFeatures checks that what features.yaml lists takes effect.
func (s *stored) checkFeatures() {
	s.get("/either", 401)
	s.get("/either", 200, "X-API-Key", storedKey)
	s.get("/either", 200, "Authorization", s.bearer("owner"))
	s.get("/either", 403, "Authorization", s.bearer("guest"))
}

// checkDeny checks that what deny.yaml lists takes effect.
func (s *stored) checkDeny() {
	s.get("/closed/open", 200)
	s.get("/closed/door?guard=on", 200)
	s.get("/closed/door?guard=off", 403)
	s.get("/literal/a/..%2Fb", 200)
	s.get("/repeated/aa", 200)
	s.get("/repeated/a", 404)
	s.get("/reserved?v=a;b", 200)
	s.checkContains(s.get("/.well-known/oauth-protected-resource/mcp", 200), `"scopes_supported":["tools"]`)
	s.get("/v1/responses/resp_1", 200, "X-API-Key", storedKey)
}

// checkCanaryLimits checks that the stored canary has its limit on 4xx responses.
func (s *stored) checkCanaryLimits() {
	var got candidate.Report
	s.getAdminData("/candidate", &got)
	s.checkEqual("the canary's limit on 4xx responses", new(0.9), got.Max4xx)
}

// checkProject checks that what project.yaml lists takes effect. The options that need a server at a stored address
// are only compared with answers.json.
func (s *stored) checkProject() {
	s.get("/login", 401)
	s.get("/login", 403, "X-Role", "guest")
	s.checkContains(s.get("/login", 200, "X-Role", "staff"), `"user":"lin"`)
	s.get("/trusting", 200, "Authorization", s.bearer("guest"))
	var route struct{ Project string }
	s.getAdminData("/api/v1/route/default/prefixed", &route)
	s.checkEqual("the project of a route", "fixture", route.Project)
}

// checkCanaryByRequest checks that the stored canary divides requests instead of clients, and has its latency limit.
func (s *stored) checkCanaryByRequest() {
	var got candidate.Report
	s.getAdminData("/candidate", &got)
	s.checkEqual("what the canary divides", candidate.ByRequest, got.By)
	s.checkEqual("the canary's latency limit", time.Minute, got.MaxLatency)
}

// checkSteps checks that what steps.yaml lists takes effect, and that the list of instances is whole. The options that
// need a server at a stored address are only compared with answers.json.
func (s *stored) checkSteps() {
	s.checkContains(s.get("/pick", 200), "green")
	s.checkContains(s.get("/front", 200), "in front")
	s.checkContains(s.get("/split", 200), "X-Share: second")
	s.checkContains(s.get("/moved/a", 308), "Location: /new/a")
	s.get("/ordered/public", 200)
	s.get("/ordered/early", 200) // constant text counts as public
	s.get("/key-auth", 403, "X-API-Key", "fixture-key-suspended")
	var list struct{ Addresses []string }
	s.getAdminData("/api/v1/instances/default/pods", &list)
	s.checkEqual("the instances", []string{"localhost:8081", "localhost:8082"}, list.Addresses)
}

// sendCountedRequests sends the requests that checkUsage and checkStatistics expect.
func (s *stored) sendCountedRequests() {
	for range 4 {
		s.get("/calendar", 200, "X-API-Key", storedKey)
	}
	s.get("/calendar", 401)

	for range 2 {
		got, err := harness.Do(s.t.Context(), harness.Request{
			Method: http.MethodPost, URL: s.Site + "/v1/chat/completions",
			Body:   strings.NewReader(`{"model": "small"}`),
			Header: http.Header{"X-Api-Key": {storedKey}, "Content-Type": {"application/json"}},
		})
		s.must(err)
		s.checkContains(got.Body, `"usage"`)
	}
}

// checkUsage checks the counts of calendar quotas and tokens, and that the quota of a day continues from them.
func (s *stored) checkUsage() {
	type row struct {
		Name, Model, Window         string
		Used, Input, Cached, Output int
	}

	var rows []row
	s.getAdminData("/api/v1/consumer/default/ada/usage", &rows)
	got := map[string]row{}
	for _, r := range rows {
		got[r.Name+r.Model] = r
	}

	delete(got, "spend") // another consumer uses that budget; see checkCost
	s.checkEqual("usage", map[string]row{
		"":        {Window: "30d", Used: storedQuotaUsed},
		"daily":   {Name: "daily", Window: "day", Used: 4},
		"weekly":  {Name: "weekly", Window: "week", Used: 4},
		"monthly": {Name: "monthly", Window: "month", Used: 4},
		"budget":  {Name: "budget", Window: "month", Used: 222},
		"small":   {Model: "small", Window: "month", Used: 222, Input: 200, Cached: 60, Output: 22},
	}, got)
}

// checkUsageByPlan checks that the report knows the plan under which the tokens were used.
func (s *stored) checkUsageByPlan() {
	got, err := harness.Get(s.Admin + "/dgate/api/v1/usage?namespace=default")
	s.must(err)
	s.checkContains(got.Body, `"plans":[{"plan":"gold","limit":1000,"used":222`)
}

// checkDailyQuota checks that exactly the unused part of a calendar quota is left.
func (s *stored) checkDailyQuota() {
	for _, status := range []int{200, 200, 429} {
		s.get("/calendar", status, "X-API-Key", storedKey)
	}
}

// awaitLastShare waits until the staged canary has its last share. It stays there on any date, for lack of requests.
func (s *stored) awaitLastShare() {
	var got candidate.Report
	s.must(harness.Await(func() error {
		s.getAdminData("/candidate", &got)
		if got.Share != 1 || got.Schedule == nil {
			return fmt.Errorf("the candidate is %+v", got)
		}
		return nil
	}))

	got.Schedule.Due = time.Time{}
	s.checkEqual(
		"the canary's schedule",
		&candidate.Schedule{Shares: []float64{.25, .5, 1}, Step: time.Second, MinRequests: 1000},
		got.Schedule,
	)
}

// singleNode is a cluster without other nodes.
type singleNode struct{ traffic.Cluster }

func (singleNode) Self() string     { return "self" }
func (singleNode) Others() []string { return nil }

// checkStatistics opens the file of statistics on the day it was written. A node would drop them after 24 hours of the
// machine's clock, so this runs in the test's process.
func (s *stored) checkStatistics(t *testing.T) {
	written := s.writeTime()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(written.Add(time.Minute))) //nolint:forbidigo // on the fake clock
		r := traffic.Reporter{Recorder: traffic.NewRecorder(), Cluster: singleNode{}}
		r.Recorder.Start(filepath.Join(s.dir(), "dgate", "statistics"), zap.NewNop)
		q := traffic.Query{
			From:       written.Add(-time.Hour),
			To:         time.Now(),
			Route:      "calendar",
			Limit:      10,
			Namespaces: []string{"default"},
		}

		total := r.Series(t.Context(), q).Total
		if total.Requests != 5 {
			t.Errorf("stored statistics of the route calendar = %+v, want 5 requests", total)
		}
		if total.Status != (traffic.Classes{Successful: 4, ClientError: 1}) {
			t.Errorf("stored statuses of the route calendar = %+v, want 4 successes and 1 client error", total.Status)
		}
		if total.P50 == 0 {
			t.Errorf("stored statistics of the route calendar = %+v, want a median latency", total)
		}

		events := r.Failures(t.Context(), q).Events
		if len(events) != 1 {
			t.Fatalf("stored failures of the route calendar = %+v, want one", events)
		}
		if events[0].Status != 401 || events[0].Path != "/calendar" {
			t.Errorf("stored failure = %+v, want a 401 for /calendar", events[0])
		}
	})
}
