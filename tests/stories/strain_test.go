//go:build linux

package stories

import (
	"flag"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// TestStrain replays the requests of each example with a crowd of clients, and while each address that the gateway
// calls hangs or restarts. tests/README.md lists the invariants. It needs Linux, where each client can have its own
// loopback address.
//
// The files of this test are:
//
//   - strain_test.go: the examples
//   - strainexceptions_test.go: the invariants that some requests need not meet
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

	examples := strainedExamples(t)
	for _, e := range strainExceptions {
		if examples[e.example] == "" {
			t.Errorf("an exception names the example %s, which does not exist", e.example)
		}
	}

	for name, dir := range examples {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			strainExample(t, dir, exceptionsOf(name))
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

// strainExample runs the trials for one request of each route of an example. exceptions are by request.
func strainExample(t *testing.T, dir string, exceptions map[string]reasons) {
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
