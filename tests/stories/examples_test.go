package stories

import (
	"cmp"
	"context"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// TestExamples runs each example as its README tells: with its Caddyfile as it is, on other ports,
// every command that the README shows prints what the README shows.
func TestExamples(t *testing.T) {
	mark.Thorough(t)
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("the examples use curl: ", err)
	}
	readmes, err := filepath.Glob("../../examples/*/README.md")
	if err != nil || len(readmes) == 0 {
		t.Fatal("no examples: ", err)
	}

	for _, readme := range readmes {
		t.Run(filepath.Base(filepath.Dir(readme)), func(t *testing.T) {
			t.Parallel()
			if lacksSibling(readme, "node_modules") && !lacksSibling(readme, "package.json") {
				t.Skip("its packages are not installed: run `npm ci` in " + filepath.Dir(readme))
			}
			if !lacksSibling(readme, "go.mod") {
				t.Skip("it needs its own build: see TestGoPolicyExample")
			}

			c := runExample(t, filepath.Dir(readme))
			if _, err := os.Stat(filepath.Join(c.Env()["XDG_DATA_HOME"], "caddy", "dgate")); err == nil {
				t.Error(
					"the example stores its resources where all that its user runs has them; it should say storage memory",
				)
			}
		})
	}
}

// lacksSibling tells whether there is no such file beside another.
func lacksSibling(beside, name string) bool {
	_, err := os.Stat(filepath.Join(filepath.Dir(beside), name))
	return err != nil
}

// runExample runs the Caddyfile of a directory, and what its README shows.
func runExample(t *testing.T, dir string) *harness.Caddy {
	return runExampleOn(t, dir, harness.New(t, ""))
}

// runExampleOn is runExample with a given Caddy.
func runExampleOn(t *testing.T, dir string, c *harness.Caddy) *harness.Caddy {
	place := copyExample(t, dir, c)
	useExample(c, place)

	checkStrictly(t, c, place)
	if lacksSibling(c.Caddyfile, "run.sh") && !lacksSibling(c.Caddyfile, "Caddyfile") { // run.sh starts what it needs
		if err := c.Start(); err != nil {
			t.Fatal(err)
		}
	}

	for _, step := range consoleSteps(read(t, filepath.Join(place, "README.md"))) {
		if strings.Contains(step.command, "caddy run") {
			if strings.Contains(step.command, "--config") { // without, this has been done
				runBeside(t, c, step.command)
			}
			continue
		}
		if loop, ok := strings.CutSuffix(step.command, " &"); ok {
			runBeside(t, c, "sh -c '"+loop+"'")
			continue
		}

		ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
		out, err := c.Command(ctx, "sh", "-c", step.command).Output()
		cancel()
		if err != nil {
			t.Errorf("%s: %v\n%s", step.command, err, out)
		} else if !step.matches(string(out)) {
			t.Errorf("$ %s\n%s\nREADME shows\n%s", step.command, out, step.output)
		}
	}

	if found := misplacedGuard.FindString(c.Log()); found != "" {
		t.Errorf("the example gets a warning: %s", found)
	}
	return c
}

// useExample gives c the Caddyfile and the environment of a copied example.
func useExample(c *harness.Caddy, place string) {
	c.Caddyfile = filepath.Join(place, "Caddyfile")
	c.Setenv("CADDY_ADMIN", host(c.Admin)) // where the Caddyfile does not say
	if env, err := os.ReadFile(filepath.Join(place, "example.env")); err == nil {
		for line := range strings.Lines(string(env)) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
			c.Setenv(name, value)
		}
	}
}

// misplacedGuard matches the log entries about guards that requests reach late or never.
var misplacedGuard = regexp.MustCompile(`.*(avoidable-guard|withheld-response|host-taken|` +
	`unreachable-directive|rule-after-dgate|hidden-proxy|unguarded-proxy|shared-by-sites).*`)

// runBeside runs a further Caddy until the end of the test.
func runBeside(t *testing.T, c *harness.Caddy, command string) {
	t.Helper()
	log := filepath.Join(t.TempDir(), "log")
	p, err := harness.Run(c.Command(context.WithoutCancel(t.Context()), "sh", "-c", "exec "+command), log)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("log of %s:\n%s", command, read(t, log))
		}
	})
}

// localAddress is what the files of examples listen on, and connect to.
var localAddress = regexp.MustCompile(`localhost:\d+|:8080\b`)

// copyExample copies an example, with addresses that are free.
func copyExample(t *testing.T, dir string, c *harness.Caddy) string {
	move := freeAddresses(t, c)
	return copyAndEdit(t, dir, func(_, text string) string { return localAddress.ReplaceAllStringFunc(text, move) })
}

// freeAddresses returns a function that gives each address of an example a free one, and always the same.
func freeAddresses(t *testing.T, c *harness.Caddy) func(address string) string {
	addresses := map[string]string{
		"localhost:2019": host(c.Admin), "localhost:8080": host(c.Site), ":8080": ":" + c.Env()["SITE_PORT"],
	}
	return func(address string) string {
		if addresses[address] == "" {
			addresses[address] = ports.Free(t)
		}
		return addresses[address]
	}
}

// copyAndEdit copies a directory. edit gets the base name and the text of each file.
func copyAndEdit(t *testing.T, dir string, edit func(name, text string) string) string {
	place := t.TempDir()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		to := filepath.Join(place, strings.TrimPrefix(path, dir))
		if d.Name() == "node_modules" {
			from, err := filepath.Abs(path)
			if err == nil {
				err = os.Symlink(from, to)
			}
			return cmp.Or(err, fs.SkipDir)
		}

		if d.IsDir() {
			return os.MkdirAll(to, 0o700)
		}
		write(t, to, edit(d.Name(), read(t, path)))

		info, err := d.Info()
		if err != nil {
			return err
		}
		return os.Chmod(to, info.Mode().Perm()|0o600)
	})
	if err != nil {
		t.Fatal(err)
	}

	return place
}

// step is a command in a README, and what it prints there.
type step struct{ command, output string }

// matches compares without blanks at the end. An ellipsis stands for anything.
func (s step) matches(output string) bool {
	expr := strings.ReplaceAll(regexp.QuoteMeta(trimLines(s.output)), "…", "[^\x00]*")
	return regexp.MustCompile("^" + expr + "$").MatchString(trimLines(output))
}

func trimLines(text string) string {
	lines := strings.Split(text, "\n")
	for i := range lines {
		lines[i] = strings.TrimRight(lines[i], " \r")
	}
	return strings.TrimRight(strings.Join(lines, "\n"), "\n")
}

// consoleSteps lists the steps in the console blocks of a text.
func consoleSteps(text string) []step {
	var steps []step
	inside := false
	for line := range strings.Lines(text) {
		switch command, ok := strings.CutPrefix(line, "$ "); {
		case strings.HasPrefix(line, "```"):
			inside = strings.HasPrefix(line, "```console")
		case !inside:
		case len(steps) > 0 && strings.HasSuffix(steps[len(steps)-1].command, `\`): // the command continues
			last := &steps[len(steps)-1]
			last.command = strings.TrimSuffix(last.command, `\`) + strings.TrimSpace(line)

		case line == "$ echo $?\n" && len(steps) > 0:
			// The page shows how the last command fails. Each step has its own shell, so the two become one.
			steps[len(steps)-1].command += " 2>&1; echo $?"
		case ok:
			steps = append(steps, step{command: strings.TrimSpace(command)})
		case len(steps) > 0:
			steps[len(steps)-1].output += line
		}
	}

	return steps
}
