//go:build linux

package stories

import (
	"flag"
	"maps"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// TestStrain replays the requests of each example with a crowd of clients, and while each address that the gateway
// calls hangs or restarts. tests/README.md lists the invariants, and how an example declares an exception. It needs
// Linux, where each client can have its own loopback address.
//
// The files of this test are:
//
//   - strain_test.go: the examples, and their exceptions
//   - strainstage_test.go: running an example up to one of its requests, and observing its gateway
//   - strainrelay_test.go: the relays that make dependencies fail, and the tap that records curl's requests
//   - strainclients_test.go: replaying a request
//   - straintrials_test.go: the trials of one request
//   - strainoutage_test.go: what must hold during and after every fault
func TestStrain(t *testing.T) {
	if !strings.Contains(flag.Lookup("test.run").Value.String(), "Strain") {
		t.Skip("takes minutes: run bash .ci/run strain")
	}
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("the examples use curl: ", err)
	}

	for name, dir := range strainedExamples(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			strainExample(t, dir)
		})
	}
}

// strainedExamples returns the directory of each example that has one gateway and sends it requests, by name.
func strainedExamples(t *testing.T) map[string]string {
	dirs := map[string]string{
		"init":         saveNewProject(t),
		"forward-auth": savePage(t, forwardAuthPage(t)),
		"faulty":       savePage(t, read(t, "testdata/strain/faulty.md")),
	}
	for name, text := range runnablePages(t) {
		dirs["docs-"+name] = savePage(t, text)
	}

	readmes, err := filepath.Glob("../../examples/*/README.md")
	if err != nil || len(readmes) == 0 {
		t.Fatal("no examples: ", err)
	}
	for _, readme := range readmes {
		lacksPackages := lacksSibling(readme, "node_modules") && !lacksSibling(readme, "package.json")
		if lacksPackages {
			t.Fatal("run `npm ci` in " + filepath.Dir(readme))
		}
		if lacksSibling(readme, "go.mod") { // a policy in Go needs its own build
			dirs["examples-"+filepath.Base(filepath.Dir(readme))] = filepath.Dir(readme)
		}
	}

	maps.DeleteFunc(dirs, func(_, dir string) bool {
		readme := filepath.Join(dir, "README.md")
		text := read(t, readme)
		startsCluster := strings.Contains(text, "caddy run --config")
		return lacksSibling(readme, "Caddyfile") || startsCluster || lastRequestStep(consoleSteps(text)) < 0
	})
	return dirs
}

// saveNewProject returns what `caddy dgate init` writes, with a README that sends a request to each route.
func saveNewProject(t *testing.T) string {
	c := harness.New(t, "")
	if out, err := c.Command(t.Context(), "caddy", "dgate", "init", "shop").CombinedOutput(); err != nil {
		t.Fatalf("init: %v\n%s", err, out)
	}

	dir := filepath.Join(c.Dir, "shop")
	write(t, filepath.Join(dir, "README.md"), "```console\n$ curl localhost:8080/hello/ada localhost:8080/proxy\n```\n")
	return dir
}

// forwardAuthPage completes the guide's step for forward authentication to a page that runs.
func forwardAuthPage(t *testing.T) string {
	section := between(t, read(t, "../../docs/authentication.md"), "\n## Forward authentication\n", "\n## ")
	step := harness.Replace(between(t, section, "```yaml\n", "```"), "authelia:9091", "localhost:8082")
	step = "      " + strings.ReplaceAll(strings.TrimSpace(step), "\n", "\n      ")
	return harness.Replace(read(t, "testdata/strain/forward-auth.md"), "      - STEP", step)
}

// strainExample runs the trials for one request of each route of an example.
func strainExample(t *testing.T, dir string) {
	exceptions := parseExceptions(t, read(t, filepath.Join(dir, "README.md")))
	targets := findTargets(t, dir)
	if len(targets) == 0 {
		t.Log("it sends no request over plain HTTP that a gateway admits")
	}

	for name := range exceptions {
		if !slices.ContainsFunc(targets, func(target target) bool { return target.name == name }) {
			t.Errorf("an exception names %s, but the requests are %v", name, targets)
		}
	}

	for _, target := range targets {
		t.Run(target.name, func(t *testing.T) {
			t.Parallel()
			sc := &scenario{t: t, dir: dir, target: target, violations: map[invariant][]string{}}
			sc.run()
			judge(t, sc.violations, exceptions[target.name])
		})
	}
}

var (
	declaration = regexp.MustCompile(`<!--\s*strain\b.*`)
	exception   = regexp.MustCompile(`^<!-- strain: (\S+) is exempt from (\w+(?: and \w+)*), because (.+) -->$`)
)

// parseExceptions returns the reasons of a page's exceptions, by the name of the request and the invariant.
func parseExceptions(t *testing.T, page string) map[string]map[invariant]string {
	exceptions := map[string]map[invariant]string{}
	for _, line := range declaration.FindAllString(page, -1) {
		parts := exception.FindStringSubmatch(line)
		if parts == nil {
			t.Fatalf("got %s, want <!-- strain: REQUEST is exempt from INVARIANT, because REASON -->", line)
		}

		name, invariants, reason := parts[1], parts[2], parts[3]
		if exceptions[name] == nil {
			exceptions[name] = map[invariant]string{}
		}
		for exempt := range strings.SplitSeq(invariants, " and ") {
			exceptions[name][invariant(exempt)] = reason
		}
	}
	return exceptions
}

// judge fails for each violation without an exception, and for each exception without a violation.
func judge(t *testing.T, violations map[invariant][]string, exceptions map[invariant]string) {
	for violated, details := range violations {
		if reason := exceptions[violated]; reason != "" {
			t.Logf("exempt from %s, because %s", violated, reason)
			continue
		}
		t.Errorf("it violates %s:\n%s", violated, strings.Join(details, "\n"))
	}

	for exempt := range exceptions {
		// Whether a crowd's requests overlap enough to show a race is up to the scheduler.
		if violations[exempt] == nil && exempt != crowded {
			t.Errorf("it does not violate %s: remove the exception", exempt)
		}
	}
}
