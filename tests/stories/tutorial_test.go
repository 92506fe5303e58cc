package stories

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

const tutorialPage = "../../docs/tutorial.md"

// TestTutorial follows the tutorial from top to bottom, on other ports: it saves each file, makes each edit and runs
// each command at the point where a reader does. A block of plain text is output of the development server, and an
// sh block runs on the production server. The API must reach that server with its hook, behind its API key, and with an
// encryption key that the reader has been shown. The later sections must not undo that.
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
		server:  harness.New(t, ""),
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
		case b.name == "resources.yaml": // the reader keeps the top, where init has given the project a unique name
			top, _, _ := strings.Cut(read(t, filepath.Join(r.project.dir, b.name)), "modules:\n")
			r.project.save(b.name, top+b.text)
		case b.name != "":
			r.project.save(b.name, b.text)
		case b.language == "text":
			r.awaitDevOutput(b.text)
		case b.language == "sh":
			r.runOnServer(b.text)
		case b.language == "console":
			for _, s := range consoleSteps("```console\n" + b.text) {
				if err := r.runStep(s); err != nil {
					t.Fatalf("%s: %v", s.command, err)
				}
			}
		}
	}

	r.checkEncryptionKey()
	r.checkGuardedHook(r.server, r.server.Site)

	// After the rehearsal, the canary and the rollback, neither the gateway nor the files have lost the hook.
	r.checkGuardedHook(c, "https://localhost:"+c.Env()["SITE_PORT"])
	r.copyProjectToServer()
	r.serverOutput("dgate-cli apply -f resources.yaml --prune")
	r.checkGuardedHook(r.server, r.server.Site)

	// The server has run it without the domain, which would order a certificate.
	if out, err := shell(t, c, "caddy adapt --config Caddyfile.production"); err != nil {
		t.Errorf("the Caddyfile for production: %v\n%s", err, out)
	}
}

// tutorialRun is the state of a reader who follows the tutorial.
type tutorialRun struct {
	t          *testing.T
	caddy      *harness.Caddy // on the reader's machine
	server     *harness.Caddy // in production
	project    *project
	app        string            // the address of the tutorial's application
	freePorts  *strings.Replacer // replaces the page's ports with the test's
	stopDev    func()
	printedKey string // the encryption key, as the reader has seen it
}

const encryptionKeyVariable = "DGATE_ENCRYPTION_KEY"

// runOnServer runs commands for the production server. The directory of r.server stands in for /etc/dgate.
func (r *tutorialRun) runOnServer(script string) {
	script = strings.NewReplacer(
		"sudo ", "", "/etc/dgate", r.server.Dir, "https://shop.example.com", r.server.Site,
	).Replace(script)
	if rest, ok := strings.CutPrefix(script, "systemctl restart dgate\n"); ok {
		r.startServer()
		script = rest
	}
	if strings.Contains(script, "$KEY") { // "as in section 6"
		r.serverOutput("dgate-cli consumer create library")
		r.server.Setenv("KEY", r.serverOutput("dgate-cli key create library-prod consumer=library -o value"))
	}

	if key, ok := strings.CutPrefix(r.serverOutput(script), encryptionKeyVariable+"="); ok {
		r.printedKey = key
	}
}

// serverOutput runs a script on the production server, and returns its trimmed standard output.
func (r *tutorialRun) serverOutput(script string) string {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), harness.Patience)
	defer cancel()
	var stderr strings.Builder
	cmd := r.server.Command(ctx, "sh", "-ec", script)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		r.t.Fatalf("on the server, %s: %v\n%s%s", script, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// startServer starts the production server as its systemd unit does, but with plain HTTP.
func (r *tutorialRun) startServer() {
	t, server := r.t, r.server
	for line := range strings.Lines(read(t, filepath.Join(server.Dir, "env"))) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		server.Setenv(name, value)
	}
	server.Setenv("CADDY_ADMIN", host(server.Admin))

	caddyfile := read(t, filepath.Join(r.project.dir, "Caddyfile.production"))
	caddyfile = harness.Replace(caddyfile, "/var/lib/dgate", server.Dir)
	write(t, server.Caddyfile, harness.Replace(caddyfile, "shop.example.com", server.Site))
	packaged := filepath.Join(server.Dir, "resources.d")
	if err := os.Mkdir(packaged, 0o700); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(packaged, "project.yaml"), read(t, "../../packaging/resources.d/project.yaml"))

	r.copyProjectToServer()
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
}

func (r *tutorialRun) copyProjectToServer() {
	for _, name := range []string{"resources.yaml", "orders.ts"} {
		write(r.t, filepath.Join(r.server.Dir, name), read(r.t, filepath.Join(r.project.dir, name)))
	}
}

// checkGuardedHook checks that a gateway serves the orders only with the API key, and that the hook adds their totals.
func (r *tutorialRun) checkGuardedHook(c *harness.Caddy, site string) {
	r.t.Helper()
	for flags, want := range map[string]string{``: `"status":401`, `-H "X-API-Key: $KEY"`: `"total":18`} {
		command := "curl -sk " + flags + " " + site + "/api/orders"
		if out, err := shell(r.t, c, command); err != nil || !strings.Contains(out, want) {
			r.t.Errorf("%s: got %s (error: %v), want %s", command, out, err, want)
		}
	}
}

// checkEncryptionKey checks that the reader is told to save the key with which the server encrypts its secrets.
func (r *tutorialRun) checkEncryptionKey() {
	t, env := r.t, r.server.Env()
	if r.printedKey == "" || r.printedKey != env[encryptionKeyVariable] {
		t.Errorf("printed encryption key = %q, want the server's, %q", r.printedKey, env[encryptionKeyVariable])
	}
	if !strings.Contains(read(t, tutorialPage), "**Save the printed key") {
		t.Error("the tutorial does not tell the reader to save the encryption key")
	}

	// A server that does not use that key generates its own for the first secret.
	r.serverOutput("dgate-cli secret create payments data=not-a-real-secret")
	names := strings.Fields(r.serverOutput(`ls "$XDG_DATA_HOME/caddy/dgate"`))
	if slices.Contains(names, keyring.FileName) {
		t.Errorf("the server encrypts with its own %s, which the reader has not saved", keyring.FileName)
	}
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
