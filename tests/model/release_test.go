package model

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/diff"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// build is one side of a comparison: the directories of its programs and of its source.
type build struct{ programs, source string }

const currentSource = "../.."

// oldBuild returns the release that .ci/previous has built.
func oldBuild() build {
	programs := os.Getenv("DGATE_OLD_PROGRAMS")
	return build{programs, filepath.Join(programs, "_source")}
}

// newBuild returns the programs of this checkout, which .ci/compat has built.
func newBuild() build { return build{os.Getenv("DGATE_PROGRAMS"), currentSource} }

func (b build) program(name string) string { return filepath.Join(b.programs, name) }

// refuses notes input that should be valid. Only the old build may refuse it, or a typo would drop cases unnoticed.
func (b build) refuses(t *testing.T, input string) {
	t.Helper()
	t.Log(b.programs, "refuses", input)
	if b.source == currentSource {
		t.Fail()
	}
}

func (b build) newCaddy(t testing.TB, caddyfile string) *harness.Caddy {
	c := harness.New(t, caddyfile)
	c.Program = b.program("caddy")
	return c
}

// A transcript says what a build did in each case. It lacks the cases whose input the build has refused.
type transcript map[string]string

// A scenario gives every build the same input.
type scenario func(*testing.T, build) transcript

// scenarios are named as the first segment of their cases.
var scenarios = map[string]scenario{
	"hooks": playHooks, "errors": playErrors, "model": playModel, "cli": playCLI,
	"render": playRender, "chart": playChart, "timers": playTimers, "vms": playVMs, "unguarded": playUnguarded,
}

// TestSameAsRelease checks that clients, upstreams, pipelines and Kubernetes see the same before and after an upgrade.
func TestSameAsRelease(t *testing.T) {
	if os.Getenv("DGATE_OLD_PROGRAMS") == "" {
		t.Skip("DGATE_OLD_PROGRAMS is not set: run bash .ci/run compat")
	}
	accepted := readAccepted(t)

	for name, play := range scenarios {
		t.Run(name, func(t *testing.T) {
			const shown = 20
			found := slices.DeleteFunc(compareBuilds(t, play), accepted.covers)
			// Neighboring cases tend to differ for the same reason, so show a sample of the whole list.
			for i := 0; i < len(found); i += 1 + len(found)/shown {
				t.Errorf("difference %d of %d, in the case %s:\n%s", i+1, len(found), found[i].name, found[i].diff)
			}
		})
	}
}

// difference is a case with two results, as the hunks of a unified diff from the old to the new one.
type difference struct{ name, diff string }

// compareBuilds plays a scenario on the old and the new build.
func compareBuilds(t *testing.T, play scenario) []difference {
	before := play(t, oldBuild())
	after := play(t, newBuild())
	t.Logf("the old build has run %d cases, and the new one %d", len(before), len(after))
	if len(before) <= len(after)/2 {
		t.Fatal("the old build has refused most of the input, so the comparison says little")
	}
	return differences(before, after)
}

// differences leaves out the cases that only after has, because input that was refused may begin to work.
func differences(before, after transcript) (found []difference) {
	for _, name := range slices.Sorted(maps.Keys(before)) {
		result, ran := after[name]
		if !ran {
			result = "the input is refused\n"
		}
		if strings.HasPrefix(name, "cli/") {
			result = withoutAdditions(before[name], result)
		}
		if result != before[name] {
			text := string(diff.Diff("old", []byte(before[name]), "new", []byte(result)))
			found = append(found, difference{name, text[strings.Index(text, "@@"):]})
		}
	}

	return found
}

func TestComparisonFindsChanges(t *testing.T) {
	t.Parallel()
	play := func(_ *testing.T, b build) transcript {
		if b == oldBuild() {
			return transcript{"same": "200\n", "changed": "200\n", "refused": "200\n"}
		}
		return transcript{"same": "200\n", "changed": "403\n", "new": "200\n"}
	}

	want := []difference{
		{name: "changed", diff: "@@ -1,1 +1,1 @@\n-200\n+403\n"},
		{name: "refused", diff: "@@ -1,1 +1,1 @@\n-200\n+the input is refused\n"},
	}
	if got := compareBuilds(t, play); !slices.Equal(got, want) {
		t.Errorf("got the differences %q, want %q", got, want)
	}
}

// unstable matches what varies between two runs of one build. The group is the part that stays.
var unstable = regexp.MustCompile(`(127\.0\.0\.1:|;t=|ttl=|Age: |Retry-After: )-?\d+|( Date: | X-Request-Id: ).*`)

// addedToProblem matches the members of a problem response that 0.12.0 lacks, in a quoted body. It leaves the others to
// be compared, which an entry in .ci/differences.txt would not.
var addedToProblem = regexp.MustCompile(`(,\\"id\\":\\"[0-9a-f-]{36}\\")?,\\"error\\":\{[^}]*\}`)

func maskUnstable(text string) string {
	return unstable.ReplaceAllString(addedToProblem.ReplaceAllString(text, ""), "$1$2…")
}

// headerLines returns a line for each value of a header that a party has received.
func headerLines(party string, header http.Header) string {
	var lines strings.Builder
	for _, name := range slices.Sorted(maps.Keys(header)) {
		for _, value := range header[name] {
			fmt.Fprintf(&lines, "%s %s: %s\n", party, name, value)
		}
	}
	return lines.String()
}

func responseLines(status int, header http.Header, body string) string {
	if header.Get("Content-Type") == "application/problem+json" {
		header = header.Clone()
		header.Del("Content-Length") // it includes what addedToProblem matches
	}
	return fmt.Sprintf("client status: %d\n%sclient body: %q\n", status, headerLines("client", header), body)
}

// originalModule returns the fields of a module with the original DGate's API, which was the default of 0.12.0.
func originalModule(source string) object { return object{"payload": []byte(source), "edition": 2026} }

// tryApply makes a change, and reports whether the gateway has accepted it.
func tryApply(t *testing.T, c *harness.Caddy, operations ...string) bool {
	t.Helper()
	answer, err := harness.Do(t.Context(), harness.Request{
		Method: http.MethodPost, URL: c.Admin + "/dgate/api/v1/apply",
		Body: strings.NewReader(`{"operations": [` + strings.Join(operations, ",") + `]}`),
	})
	if err != nil || answer.Status >= http.StatusInternalServerError {
		t.Fatalf("POST /apply on %s = %v, %v, want a status below 500", c.Program, answer, err)
	}
	if answer.Status != http.StatusOK {
		t.Logf("%s refuses: %.200s", c.Program, answer.Body)
	}

	return answer.Status == http.StatusOK
}
