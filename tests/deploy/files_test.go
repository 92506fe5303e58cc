package deploy

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v4"
)

const (
	repository = "../../"
	chart      = repository + "deploy/helm"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	check(t, err)
	return string(text)
}

// submatches returns the first group of each match.
func submatches(pattern, text string) (found []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, m[1])
	}
	return found
}

type alertRule struct {
	Alert, Expr string
	Annotations map[string]string
}

func alertRules(t *testing.T) (rules []alertRule) {
	t.Helper()
	var file struct{ Groups []struct{ Rules []alertRule } }
	check(t, yaml.Unmarshal([]byte(readFile(t, chart+"/monitoring/alerts.yaml")), &file))
	for _, group := range file.Groups {
		rules = append(rules, group.Rules...)
	}
	return rules
}

func TestEveryAlertHasASectionAndATest(t *testing.T) {
	const page = "docs/troubleshooting.md"
	tested := submatches(`alertname: (\w+)\n.*\n *exp_alerts:`, readFile(t, "testdata/alerts_test.yaml"))
	var names []string
	for _, rule := range alertRules(t) {
		names = append(names, rule.Alert)
		want := "https://github.com/dgate-io/caddy-dgate/blob/main/" + page + "#" + strings.ToLower(rule.Alert)
		if got := rule.Annotations["runbook_url"]; got != want {
			t.Errorf("%s links to %q, want %q", rule.Alert, got, want)
		}
		if !slices.Contains(tested, rule.Alert) {
			t.Errorf("%s fires in no test of testdata/alerts_test.yaml", rule.Alert)
		}
	}

	if diff := cmp.Diff(names, submatches(`(?m)^#+ (DGate\w+)$`, readFile(t, repository+page))); diff != "" {
		t.Errorf("alerts (-) and sections of %s (+) differ:\n%s", page, diff)
	}
}

// With go-version-file, setup-go would install the first release of go.mod's version, without security fixes.
func TestBuildsUseTheNewestPatchOfGo(t *testing.T) {
	version := submatches(`(?m)^go (\d+\.\d+)`, readFile(t, repository+"go.mod"))[0]
	if !strings.Contains(readFile(t, repository+"Dockerfile"), " golang:"+version+" ") {
		t.Errorf("the Dockerfile does not build with golang:%s", version)
	}
	for _, name := range []string{"release.yml", "ci.yml", "nightly.yml"} {
		text := readFile(t, filepath.Join(repository, ".github/workflows", name))
		newest := submatches(`go-version: (`+version+`)\.x\n *check-latest: true\n`, text)
		if len(newest) == 0 || len(newest) != strings.Count(text, "actions/setup-go") {
			t.Errorf("%s: each setup-go needs go-version: %s.x and check-latest: true", name, version)
		}
	}
}

// Caddy tells systemd that it is ready even after a failed start. Only a later command makes systemctl start fail.
func TestUnitOutwaitsAFailedStart(t *testing.T) {
	const want = "\nExecStartPost=sleep 1\n"
	if got := readFile(t, repository+"packaging/dgate.service"); !strings.Contains(got, want) {
		t.Errorf("got the unit\n%s\nwant %q in it", got, want)
	}
}
