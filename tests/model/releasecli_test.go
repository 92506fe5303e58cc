package model

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// pipelineCommand is a command whose exit code and output a pipeline reads.
type pipelineCommand struct {
	name string
	// line has the program and its arguments. $LIVE and $NEXT stand for the files of two commits, and $ACCEPT for the
	// acceptances that the last stopped deployment has printed.
	line string
	// exitCode is that of the current build. It shows that the command does what its name says.
	exitCode int
}

// pipelineCommands run in this order, each as it is and with -o json.
var pipelineCommands = []pipelineCommand{
	{"check", "caddy dgate check $LIVE --envfile production.env", 2},
	{
		"check-ignoring-all",
		"caddy dgate check $LIVE --envfile production.env " +
			"--ignore denied-by-default --ignore unpriced-calls --ignore module-before-guard",
		0,
	},
	{"check-next", "caddy dgate check $NEXT --envfile production.env --strict", 2},

	{"diff-unchanged", "dgate-cli diff $LIVE --envfile production.env --prune", 0},
	{"diff-variables", "dgate-cli diff $LIVE --envfile staging.env", 2},
	{"diff-variables-values", "dgate-cli diff $LIVE --envfile staging.env --show-values", 2},
	{"diff-variables-shown", "dgate-cli diff $LIVE --envfile staging.env --show-values --show-variables", 2},
	{"diff-next", "dgate-cli diff $NEXT --envfile production.env --prune --show-values", 2},
	{"diff-next-strict", "dgate-cli diff $NEXT --envfile production.env --prune --strict", 1},

	{"audit", "dgate-cli audit", 0},
	{"usage", "dgate-cli usage -n shop", 0},
	{"usage-by-plan", "dgate-cli usage -n shop --by-plan --strict", 0},
	{"usage-table", "dgate-cli usage -n shop -o table", 0},
	{"usage-csv", "dgate-cli usage -n shop --by-plan -o csv", 0},
	{"export", "dgate-cli export -n shop", 0},
	{"export-portable", "dgate-cli export -n shop --project shop --portable", 0},

	{"deploy-unchanged", "dgate-cli deploy $LIVE --envfile production.env --dry-run", 0},
	{"deploy-variables", "dgate-cli deploy $LIVE --envfile staging.env --dry-run --show-values", 2},
	{"deploy-next", "dgate-cli deploy $NEXT --envfile production.env --dry-run", 2},
	{"deploy-accepted", "dgate-cli deploy $NEXT --envfile production.env --dry-run $ACCEPT", 0},
}

// commonFiles are the flags for the files that both commits have.
const commonFiles = "-n shop --env STAGE,TIMEOUT,REQUESTS,ORIGIN,OFFICE -f shop.yaml -f prices.yaml"

// pipeline is a gateway with the project of testdata/pipeline.
type pipeline struct {
	t     *testing.T
	build build
	caddy *harness.Caddy

	acceptances []string
}

// commandResult is what a pipeline gets from a command.
type commandResult struct {
	exitCode       int
	stdout, stderr string
}

// playCLI applies a project, sends requests that count for its limits, and runs pipelineCommands.
func playCLI(t *testing.T, b build) transcript {
	p := startPipeline(t, b)
	p.applyProject()
	p.sendRequests()

	releasedRules := readRules(t, oldBuild().source)
	results := transcript{}
	for _, command := range pipelineCommands {
		lines := map[string]string{"text": command.line, "json": command.line + " -o json"}
		if strings.Contains(command.line, " -o ") {
			delete(lines, "json")
		}

		for format, line := range lines {
			got := p.run(line)
			if got.exitCode != command.exitCode {
				b.refuses(t, fmt.Sprintf("%s: exit code %d: %s", line, got.exitCode, got.stderr))
			}
			if got.exitCode == 1 && command.exitCode != 1 { // such as for a flag that the release lacks
				continue
			}
			results["cli/"+command.name+"/"+format] = got.describe(command, releasedRules)
		}
	}

	return results
}

func startPipeline(t *testing.T, b build) *pipeline {
	c := b.newCaddy(t, fixture.WithLimits("cpu 1m, timeout 1m"))
	if err := os.CopyFS(c.Dir, os.DirFS("testdata/pipeline")); err != nil {
		t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	return &pipeline{t: t, build: b, caddy: c}
}

// applyProject applies the first commit.
func (p *pipeline) applyProject() {
	const apply = "dgate-cli apply $LIVE --envfile production.env --yes"
	if got := p.run(apply); got.exitCode != 0 {
		p.t.Fatalf("%s exited with %d, want 0:\n%s", apply, got.exitCode, got.stderr)
	}
}

// sendRequests gives the report of usage a row for each consumer, limit and model.
func (p *pipeline) sendRequests() {
	for _, path := range []string{"/v1/embeddings", "/v1/chat/completions"} {
		for _, consumer := range []string{"ada", "ada", "bob"} {
			got, err := harness.Do(p.t.Context(), harness.Request{
				Method: http.MethodPost,
				URL:    p.caddy.Site + path,
				Header: http.Header{"X-Api-Key": {"key-of-" + consumer + "-for-the-comparison"}},
				Body:   strings.NewReader(`{"model": "small"}`),
			})
			if err != nil || got.Status != http.StatusOK {
				p.t.Fatalf("POST %s as %s = %v, %v, want status 200", path, consumer, got, err)
			}
		}
	}
}

var printedAcceptance = regexp.MustCompile(`(?m)^ +(--accept \S+)$`)

// run runs a line as in [pipelineCommand], with pipes for its output.
func (p *pipeline) run(line string) commandResult {
	args := strings.Fields(strings.NewReplacer(
		"$LIVE", commonFiles+" -f live.yaml",
		"$NEXT", commonFiles+" -f next.yaml",
		"$ACCEPT", strings.Join(p.acceptances, " "),
	).Replace(line))

	var stdout, stderr bytes.Buffer
	cmd := p.caddy.Command(p.t.Context(), p.build.program(args[0]), args[1:]...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		p.t.Fatalf("could not run %s: %v", line, err)
	}

	if printed := printedAcceptance.FindAllStringSubmatch(stderr.String(), -1); printed != nil {
		p.acceptances = nil
		for _, match := range printed {
			p.acceptances = append(p.acceptances, match[1])
		}
	}

	return commandResult{cmd.ProcessState.ExitCode(), stdout.String(), stderr.String()}
}

// describe returns the lines of the transcript, without the warnings of rules that are not released.
func (r commandResult) describe(command pipelineCommand, releasedRules ruleSet) string {
	lines := []string{fmt.Sprint("exit code: ", r.exitCode)}
	for _, line := range outputLines(r.stdout, releasedRules) {
		lines = append(lines, "stdout "+line)
	}

	for _, line := range outputLines(r.stderr, releasedRules) {
		lines = append(lines, "stderr "+line)
	}

	if strings.HasPrefix(command.line, "dgate-cli deploy") { // the order of its lines is no promise
		slices.Sort(lines)
	}
	return strings.Join(lines, "\n") + "\n"
}
