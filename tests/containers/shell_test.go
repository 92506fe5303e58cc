package containers

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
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

// replace replaces the first occurrence of old, and fails if there is none.
func replace(t *testing.T, text, old, replacement string) string {
	t.Helper()
	if !strings.Contains(text, old) {
		t.Fatalf("found no %q in:\n%s", old, text)
	}
	return strings.Replace(text, old, replacement, 1)
}

// eventually waits until f succeeds.
func eventually(t *testing.T, what string, f func() error) {
	t.Helper()
	deadline := time.Now().Add(2 * time.Minute)
	for tick := time.Tick(200 * time.Millisecond); ; <-tick {
		err := f()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("waiting for %s: %v", what, err)
		}
	}
}

// shell is a user's terminal. It keeps the directory and the exported variables from one script to the next.
type shell struct {
	t       *testing.T
	dir     string
	env     []string
	scratch string // a directory outside the clone
}

// newClone returns a shell in a copy of the checkout, with its uncommitted changes. Without an engine it skips the
// test.
func newClone(t *testing.T) *shell {
	t.Helper()
	if os.Getenv("DGATE_CONTAINERS") == "" {
		t.Skip("needs an engine: run bash .ci/containers")
	}

	clone := t.TempDir()
	sh := &shell{t, repository, append(os.Environ(), "clone="+clone), t.TempDir()}
	sh.run(`
		git clone --quiet --no-checkout . "$clone"
		git ls-files -z --cached --others --exclude-standard |
			tar --create --null --files-from=- --ignore-failed-read | tar --extract --directory="$clone"
		cd "$clone"
		git reset --quiet`)
	return sh
}

// try runs a script until a command fails, and returns its standard output without surrounding space.
func (sh *shell) try(script string) (string, error) {
	state := filepath.Join(sh.scratch, "state")
	cmd := exec.Command("bash", "-e", "-o", "pipefail", "-c", "umask 022\n"+script+"\nenv -0 >"+state)
	cmd.Dir, cmd.Env = sh.dir, sh.env
	var stderr bytes.Buffer
	cmd.Stderr = &stderr

	stdout, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s%s", script, err, stdout, &stderr)
	}

	sh.env = strings.Split(strings.TrimSuffix(readFile(sh.t, state), "\x00"), "\x00")
	for _, variable := range sh.env {
		if dir, ok := strings.CutPrefix(variable, "PWD="); ok {
			sh.dir = dir
		}
	}
	return strings.TrimSpace(string(stdout)), nil
}

func (sh *shell) run(script string) string {
	sh.t.Helper()
	out, err := sh.try(script)
	check(sh.t, err)
	return out
}

// prints returns an error unless a script prints this.
func (sh *shell) prints(script, want string) error {
	got, err := sh.try(script)
	if err == nil && got != want {
		err = fmt.Errorf("%s printed %q, want %q", script, got, want)
	}
	return err
}

// want checks what a script prints.
func (sh *shell) want(script, want string) {
	sh.t.Helper()
	if err := sh.prints(script, want); err != nil {
		sh.t.Error(err)
	}
}

// await repeats a script until it prints this.
func (sh *shell) await(script, want string) {
	sh.t.Helper()
	eventually(sh.t, "the output", func() error { return sh.prints(script, want) })
}

func (sh *shell) save(name, text string) {
	sh.t.Helper()
	check(sh.t, os.WriteFile(filepath.Join(sh.dir, name), []byte(text), 0o644))
}

// edit replaces text in a file.
func (sh *shell) edit(name, old, replacement string) {
	sh.t.Helper()
	sh.save(name, replace(sh.t, readFile(sh.t, filepath.Join(sh.dir, name)), old, replacement))
}

// cleanUp runs a script at the end of the test. After a failure, it first prints the output of logs.
func (sh *shell) cleanUp(logs, script string) {
	sh.t.Cleanup(func() {
		if sh.t.Failed() {
			out, err := sh.try(logs + " 2>&1")
			sh.t.Log(out, err)
		}
		sh.run(script)
	})
}

// status returns a command that prints the status of a response, or 000 without one.
func status(curlArguments string) string {
	return "curl --silent --max-time 30 --output /dev/null --write-out '%{http_code}' " + curlArguments + " || true"
}
