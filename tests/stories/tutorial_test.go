package stories

import (
	"context"
	"errors"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

const tutorialPage = "../../docs/tutorial.md"

// TestTutorial follows the tutorial from top to bottom, on other ports: it saves each file, makes each edit and runs
// each command at the point where a reader does. A block of plain text is output of the development server.
func TestTutorial(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	for _, program := range []string{"curl", "node"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}

	home, app := t.TempDir(), ports.Free(t)
	c := harness.New(t, "")
	c.Setenv("HOME", home)
	c.Setenv("CADDY_ADMIN", host(c.Admin))
	_, appPort, _ := net.SplitHostPort(app)
	r := &tutorialRun{
		t:       t,
		caddy:   c,
		app:     app,
		project: &project{t: t, dir: filepath.Join(home, "shop"), log: filepath.Join(c.Dir, "dev.log")},
		freePorts: strings.NewReplacer(
			"3000", appPort, "8443", c.Env()["SITE_PORT"],
			"localhost:8080", host(c.Site), "localhost:2019", host(c.Admin),
		),
	}

	for _, b := range codeBlocks(r.freePorts.Replace(read(t, tutorialPage))) {
		switch {
		case b.language == "diff":
			r.project.save(b.name, patched(t, filepath.Join(r.project.dir, b.name), b.text))
		case b.name != "":
			r.project.save(b.name, b.text)
		case b.language == "text":
			r.awaitDevOutput(b.text)
		case b.language == "console":
			for _, s := range consoleSteps("```console\n" + b.text) {
				if err := r.runStep(s); err != nil {
					t.Fatalf("%s: %v", s.command, err)
				}
			}
		}
	}

	// Running this one would order a certificate.
	if out, err := shell(t, c, "caddy adapt --config Caddyfile.production"); err != nil {
		t.Errorf("the Caddyfile for production: %v\n%s", err, out)
	}
}

// tutorialRun is the state of a reader who follows the tutorial.
type tutorialRun struct {
	t         *testing.T
	caddy     *harness.Caddy
	project   *project
	app       string            // the address of the tutorial's application
	freePorts *strings.Replacer // replaces the page's ports with the test's
	stopDev   func()
}

// awaitDevOutput waits until the development server has printed a text, in which an ellipsis stands for anything.
func (r *tutorialRun) awaitDevOutput(text string) {
	for part := range strings.SplitSeq(text, "…") {
		r.project.await(strings.TrimSpace(part))
	}
}

// runStep runs one command.
func (r *tutorialRun) runStep(s step) error {
	t, c := r.t, r.caddy
	switch program, args, _ := strings.Cut(s.command, " "); {
	case s.command == "cd ~/shop":
		c.Caddyfile = filepath.Join(r.project.dir, "Caddyfile") // commands run in its directory
		return nil

	case s.command == "caddy dgate dev":
		resources := filepath.Join(r.project.dir, "resources.yaml")
		write(t, resources, r.freePorts.Replace(read(t, resources)))
		r.stopDev = r.project.serve(c)
		r.awaitDevOutput(s.output)
		return nil

	case s.command == "caddy run":
		r.stopDev()
		if err := c.Start(); err != nil {
			return err
		}
		return harness.AwaitCertificate("localhost:" + c.Env()["SITE_PORT"])

	case program == "node":
		runBeside(t, c, s.command)
		return harness.Await(func() error {
			_, err := harness.Get("http://" + r.app)
			return err
		})

	case strings.HasSuffix(s.command, "&"):
		runBeside(t, c, "sh -c '"+strings.TrimSuffix(s.command, "&")+"'")
		return nil
	case program == "export":
		name, _, _ := strings.Cut(args, "=")
		s.command += " && printenv " + name + " > exported"
		defer func() { // each command has its own shell
			c.Setenv(name, strings.TrimSpace(read(t, filepath.Join(filepath.Dir(c.Caddyfile), "exported"))))
		}()
	}

	out, err := shell(t, c, s.command)
	if !s.matches(out) {
		t.Errorf("$ %s\n%s\nthe tutorial shows\n%s", s.command, out, s.output)
	}

	// A command may fail only as the page shows: with an error, or with a rehearsal's verdict.
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		code := exit.ExitCode()
		if (code == 1 && strings.Contains(s.output, "error")) ||
			(code == 2 && strings.Contains(s.output, "verdict: changed")) {
			return nil
		}
	}

	return err
}

// shell returns a command's standard output and standard error.
func shell(t *testing.T, c *harness.Caddy, command string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	defer cancel()
	out, err := c.Command(ctx, "sh", "-c", command).CombinedOutput()
	return string(out), err
}

// patched returns the text of a file after one hunk of a unified diff, which must match in exactly one place.
func patched(t *testing.T, file, hunk string) string {
	t.Helper()
	var before, after strings.Builder
	for line := range strings.Lines(hunk) {
		if line[0] != '+' {
			before.WriteString(line[1:])
		}
		if line[0] != '-' {
			after.WriteString(line[1:])
		}
	}

	text := read(t, file)
	if n := strings.Count(text, before.String()); n != 1 {
		t.Fatalf("this edit matches %s in %d places:\n%s", filepath.Base(file), n, hunk)
	}
	return strings.Replace(text, before.String(), after.String(), 1)
}
