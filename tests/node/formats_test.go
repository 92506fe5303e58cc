package node

import (
	"encoding/json"
	"flag"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

var writeFormat = flag.String(
	"write-format", "", "the `name` of a new folder of testdata/formats, for what the release in bin/previous stores",
)

// stored is a Caddy with the resources of testdata/formats/resources.yaml, or the place for one.
type stored struct {
	*harness.Caddy
	t testing.TB
}

func newStored(t testing.TB) *stored {
	t.Helper()
	text, err := os.ReadFile("../testdata/formats/Caddyfile")
	if err != nil {
		t.Fatal(err)
	}
	return &stored{harness.New(t, string(text)), t}
}

func (s *stored) start() {
	s.t.Helper()
	s.must(s.Start())
}

func (s *stored) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// run runs a command.
func (s *stored) run(name string, args ...string) {
	s.t.Helper()
	if out, err := s.Command(s.t.Context(), name, args...).CombinedOutput(); err != nil {
		s.t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
}

// dir is where it keeps everything.
func (s *stored) dir() string { return filepath.Join(s.Dir, "data", "caddy") }

// readResources returns what it says of all its resources, and what the route says that reads the secret.
func (s *stored) readResources() map[string]any {
	s.t.Helper()
	urls := map[string]string{"hello": s.Site + "/hello", "history": s.Admin + "/dgate/history"}
	for _, kind := range resource.AllKinds {
		if kind.Scope != resource.InCollection {
			urls[kind.Name] = s.Admin + "/dgate/api/v1/" + kind.Name + "?namespace=*"
		}
	}

	for _, collection := range []string{"default/people", "shop/notes"} {
		urls[collection] = s.Admin + "/dgate/api/v1/document/" + collection
	}
	all := map[string]any{}
	for name, url := range urls {
		got, err := harness.Get(url)
		if err != nil {
			s.t.Fatal(err)
		}
		var value any
		if err := json.Unmarshal([]byte(got.Body), &value); err != nil || got.Status != 200 {
			s.t.Fatalf("read %s = %s (decoding: %v), want 200 with JSON", name, got, err)
		}
		all[name] = value
	}

	return all
}

// TestFormats opens the data directories and backups that releases have written. To add those of a new
// release, see "Releases" in .ci/README.md.
func TestFormats(t *testing.T) {
	mark.Thorough(t)
	sources := mark.Sample(t, []string{"data directory"}, []string{"data directory", "snapshot and log", "backup"})
	t.Parallel()
	if *writeFormat != "" {
		writeFormats(t, filepath.Join("../testdata/formats", *writeFormat))
	}

	answers, err := filepath.Glob("../testdata/formats/*/answers.json")
	if err != nil || len(answers) == 0 {
		t.Fatalf("no formats: %v", err)
	}
	for _, file := range answers {
		dir := absolutePath(t, filepath.Dir(file))
		for _, source := range sources {
			t.Run(filepath.Base(dir)+"/"+source, func(t *testing.T) {
				t.Parallel()
				testFormat(t, dir, source)
			})
		}
	}
}

// testFormat starts a node from one source of the fixture in dir, and checks that nothing is lost.
func testFormat(t *testing.T, dir, source string) {
	s := newStored(t)
	text, err := os.ReadFile(filepath.Join(dir, "answers.json"))
	s.must(err)
	var want map[string]any
	s.must(json.Unmarshal(text, &want))
	fixture.DeleteFields(want, "strictPaths", "strictGuards") // every namespace behaves as if it had them

	format, err := strconv.Atoi(filepath.Base(dir))
	s.must(err)
	// The YAML files say what each format adds.
	hasPolicies, hasUsage, hasDeny, hasProject := format >= 2, format >= 3, format >= 4, format >= 5
	hasSteps, hasDeclared := format >= 6, format >= 7
	hasLimits, hasPartners, hasStaff := format >= 8, format >= 9, format >= 10
	hasReports, hasPayments := format >= 11, format >= 12

	if source == "backup" {
		if hasProject {
			s.Setenv(clockVariable, s.backupTime(filepath.Join(dir, "backup")).Format(time.RFC3339Nano))
		}
		s.start()
		s.run("dgate-cli", "restore", filepath.Join(dir, "backup"), "--yes")
		if hasProject {
			s.checkUsage()
		}

		fixture.DeleteFields(want, "version") // these are the new store's own
		// A restore drops the transactions that are older than 90 days. TestReleasedBackupHistory, in
		// internal/store/state, checks them at a fixed time.
		delete(want, "history")
	} else {
		s.run("tar", "-xzf", filepath.Join(dir, "data.tar.gz"), "-C", s.Dir)
		if source == "snapshot and log" {
			s.must(os.Remove(filepath.Join(s.dir(), "dgate", "state.db")))
		}
		if hasPolicies {
			s.Setenv(clockVariable, s.writeTime().Format(time.RFC3339Nano))
		}
		if hasUsage {
			s.checkStatistics(t)
			s.listResources()
		}
		if hasPayments {
			s.addJournal(dir)
			s.listStrictNamespace()
		}

		s.start()
		if hasUsage {
			s.checkListed()
			s.awaitLastShare()
			s.checkUsage()
			s.checkDailyQuota()
		}
		if hasPayments {
			s.checkStrictNamespace()
		}
	}

	checkSubset(t, source, want, s.readResources())
	if hasUsage {
		s.checkFeatures()
	}
	if hasDeny {
		s.checkDeny()
		if source != "backup" {
			s.checkCanaryLimits()
		}
	}
	if hasProject {
		s.checkProject()
		if source != "backup" {
			s.checkCanaryByRequest()
		}
	}

	if hasSteps {
		s.checkSteps()
		s.checkUsageByPlan()
	}
	if hasDeclared {
		s.checkDeclared()
		s.checkCost()
		if source != "backup" {
			s.checkCanaryUnattended()
		}
	}
	if hasLimits {
		s.checkLimits()
		if source != "backup" {
			s.checkCanaryAwaiting()
		}
	}
	if hasPartners {
		s.checkPartners()
	}
	if hasStaff {
		s.checkStaff()
		if source != "backup" {
			s.checkCanaryToken()
		}
	}
	if hasReports {
		s.checkReports()
	}
	if hasPayments {
		s.checkPayments()
		if source == "backup" { // which has neither the journal nor outcomes
			s.checkUnlimitedUsage(formatPartnerCalls)
		} else {
			s.checkUnlimitedUsage(formatPartnerCalls + 1)
			s.checkOutcomes()
		}
		s.callUnlimited()
	}

	if hasPolicies {
		s.checkPolicies()
		s.checkKeys()
		if source == "backup" { // which has no candidate
			s.get("/canary", 200)
		} else {
			s.checkHistory()
			s.checkCandidate()
			s.checkQuota()
		}
	}

	if hasReports {
		s.checkMaxWait()
	}
	if hasPayments {
		s.checkRevocations()
		s.checkBaselines()
	}
	s.changeAndRevert(t)

	// The log now has entries of both versions. The state must be rebuilt from it after a crash.
	want = s.readResources()
	s.must(s.Kill())
	s.must(os.Remove(filepath.Join(s.dir(), "dgate", "state.db")))
	s.start()
	checkSubset(t, "after a crash", want, s.readResources())
}

// changeAndRevert changes something, and brings back what a release has stored.
func (s *stored) changeAndRevert(t *testing.T) {
	t.Helper()
	before := s.readResources()["route"]
	if err := harness.Await(func() error { // the history begins when the store is upgraded
		s.run("dgate-cli", "route", "set", "hello", "tags=changed")
		s.run("dgate-cli", "route", "set", "hello", "tags=")
		return s.Command(t.Context(), "dgate-cli", "rollback", "route", "hello").Run()
	}); err != nil {
		t.Fatal(err)
	}
	if cmp.Equal(before, s.readResources()["route"]) {
		t.Error("no route has changed")
	}

	s.run("dgate-cli", "rollback", "route", "hello")
	after := s.readResources()["route"]
	for _, value := range []any{before, after} {
		fixture.DeleteFields(value, "version", "updatedAt")
	}

	if diff := cmp.Diff(before, after); diff != "" {
		t.Errorf("rolled back (-released +now):\n%s", diff)
	}
}

// writeFormats has the previous release store the resources, and saves its files and responses in dir.
func writeFormats(t *testing.T, dir string) {
	if err := os.Mkdir(dir, 0o755); err != nil { // a fixture is never rewritten
		t.Fatal(err)
	}
	dir, cli := absolutePath(t, dir), absolutePath(t, "../../bin/previous/dgate-cli")
	s := newStored(t)
	s.Program = absolutePath(t, "../../bin/previous/caddy")
	s.listResources()
	s.listStrictNamespace()
	s.start()
	s.must(harness.Await(func() error { return s.Command(t.Context(), cli, "route", "get", "listed").Run() }))
	s.revokeByHand(cli) // first, because it replaces the history
	s.run(cli, "apply", "-f", filepath.Join(dir, "..", "resources.yaml"))
	s.run(cli, "apply", "-f", filepath.Join(dir, "..", "policies.yaml"))
	s.run(cli, "apply", "-f", filepath.Join(dir, "..", "features.yaml"))
	s.run(cli, "apply", "-f", filepath.Join(dir, "..", "deny.yaml"))
	s.run(cli, "apply", "-f", filepath.Join(dir, "..", "project.yaml"))
	s.run(cli, "apply", "-f", filepath.Join(dir, "..", "steps.yaml"))
	s.run(cli, "apply", "-f", filepath.Join(dir, "..", "declared.yaml"))
	s.run(cli, "apply", "-f", filepath.Join(dir, "..", "limits.yaml"))
	s.run(cli, "apply", "-f", filepath.Join(dir, "..", "partners.yaml"))
	s.run(cli, "apply", "-f", filepath.Join(dir, "..", "staff.yaml"))
	s.run(cli, "apply", "-f", filepath.Join(dir, "..", "reports.yaml"))
	s.run(cli, "apply", "-f", filepath.Join(dir, "..", "payments.yaml"))
	s.seedDocuments(cli)
	s.sendPayments(cli)

	// A deployment records that its files agree with a manual change.
	s.run(cli, "route", "set", "wiki", "tags=manual")
	s.run(cli, "route", "set", "wiki", "tags=copied")
	s.run(cli, "apply", "-f", filepath.Join(dir, "..", "declared.yaml"))
	s.run(cli, "instance", "add", "pods", "localhost:8081")
	s.run(cli, "route", "set", "prefixed", "tags=undone")
	s.run(cli, "rollback", "route", "prefixed")
	s.run(cli, "route", "set", "listed", "tags=edited")
	s.run(cli, "namespace", "set", "listed", "tags=edited")
	s.run(cli, "secret", "create", "greeting", "data=rotated", "tags=s")
	s.run(cli, "cluster", "snapshot")
	s.run(cli, "secret", "create", "later", "data=behind the snapshot")
	s.run(cli, "instance", "add", "pods", "localhost:8082")
	s.run(cli, "collection", "set", "notes", "-n", "shop", `schema:={"type": "array"}`)
	s.run(cli, "key", "delete", "revoked")
	s.run(cli, "key", "delete", "listed")

	s.run(
		cli, "apply", "-f", filepath.Join(dir, "..", "candidate.yaml"), "--canary", "25%,50%,100%", "--step", "1s",
		"--min-requests", "1000", "--max-4xx", "90%", "--strict", "--ignore", "guard-removed",
		"--canary-by", "request", "--max-latency", "1m", "--admin", s.unattendedAdmin(),
	)

	s.awaitLastShare()
	s.checkCanaryLimits()
	s.checkCanaryByRequest()
	s.checkFeatures()
	s.checkDeny()
	s.checkProject()
	s.checkPolicies()
	s.checkKeys()
	for range storedQuotaUsed {
		s.get("/quota", 200, "X-API-Key", storedKey)
	}

	s.sendCountedRequests()
	s.checkUsage()
	s.checkUsageByPlan()
	s.checkSteps()
	s.checkDeclared()
	s.sendPricedRequest()
	s.checkCost()
	s.checkCanaryUnattended()
	s.checkLimits()
	s.checkCanaryAwaiting()
	s.checkPartners()
	s.checkStaff()
	s.checkCanaryToken()
	s.failJob(cli)
	s.checkReports()
	s.checkPayments()
	s.checkOutcomes()
	for range formatPartnerCalls {
		s.callUnlimited()
	}
	s.checkUnlimitedUsage(formatPartnerCalls)
	s.run(cli, "backup", "--force", "-o", filepath.Join(dir, "backup"))

	text, err := json.MarshalIndent(s.readResources(), "", "\t")
	s.must(err)
	s.must(os.WriteFile(filepath.Join(dir, "answers.json"), append(text, '\n'), 0o644))
	s.must(s.Stop())
	s.run("tar", "-czf", filepath.Join(dir, "data.tar.gz"), "-C", s.Dir, "data/caddy/dgate")
	s.saveJournal(dir)
}

func absolutePath(t testing.TB, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// checkSubset reports what of want got does not have. That it has more is no fault.
func checkSubset(t testing.TB, what string, want, got any) {
	t.Helper()
	if diff := cmp.Diff(want, withoutExtraFields(want, got)); diff != "" {
		t.Errorf("%s: answers (-released +now):\n%s", what, diff)
	}
}

// withoutExtraFields returns got without the fields that want does not have.
func withoutExtraFields(want, got any) any {
	switch want := want.(type) {
	case map[string]any:
		if got, ok := got.(map[string]any); ok {
			got = maps.Clone(got)
			maps.DeleteFunc(got, func(name string, _ any) bool { _, ok := want[name]; return !ok })
			for name := range got {
				got[name] = withoutExtraFields(want[name], got[name])
			}
			return got
		}

	case []any:
		if got, ok := got.([]any); ok && len(got) == len(want) {
			got = slices.Clone(got)
			for i := range got {
				got[i] = withoutExtraFields(want[i], got[i])
			}
			return got
		}
	}

	return got
}
