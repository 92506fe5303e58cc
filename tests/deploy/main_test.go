//go:build deploy

package deploy

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestMain(m *testing.M) {
	harness.MainWith(m, map[string]func(){"container": enterContainer})
}

// isolated runs the test again in a process with its own network, mounts and process ids, so that it can use
// fixed addresses and leaves nothing behind. It returns true in that process.
func isolated(t *testing.T) bool {
	t.Helper()
	if os.Getenv("DGATE_ISOLATED") == t.Name() {
		return true
	}

	t.Parallel()
	if dir := os.Getenv("DGATE_LOGS"); dir != "" {
		check(t, os.RemoveAll(filepath.Join(dir, t.Name())))
	}
	self, err := os.Executable()
	check(t, err)

	_, subtests, _ := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
	// DGATE_OUTER_PID names the network namespace for processes outside of it.
	cmd := exec.Command("sh", "-c", `export DGATE_OUTER_PID=$$; exec unshare "$@"`, "sh",
		"--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
		self, "-test.v", "-test.run", "^"+t.Name()+"$/"+subtests)

	cmd.Env = append(os.Environ(), "DGATE_ISOLATED="+t.Name(), "TMPDIR="+t.TempDir(), "NO_PROXY=*", "no_proxy=*")
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check(t, cmd.Run())
	return false
}

// patience is longer than [harness.Patience], because a rolling update takes more than a minute.
const patience = 10 * time.Minute

// eventually polls f until it succeeds.
func eventually(t *testing.T, what string, f func() error) {
	t.Helper()
	began := time.Now()
	for tick := time.Tick(250 * time.Millisecond); ; <-tick {
		err := f()
		if err == nil {
			return
		}
		if time.Since(began) > patience || t.Failed() {
			t.Fatalf("waiting for %s: %v", what, err)
		}
	}
}

// consistently polls f a number of times, and fails the test unless it always succeeds.
func consistently(t *testing.T, polls int, f func() error) {
	t.Helper()
	for tick := time.Tick(250 * time.Millisecond); polls > 0; polls-- {
		<-tick
		check(t, f())
	}
}

// run returns the standard output of a command. The error contains its standard error.
func run(name string, args ...string) (string, error) {
	return output(exec.Command(name, args...))
}

func output(cmd *exec.Cmd) (string, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%.200s: %w: %s", cmd, err, &stderr)
	}
	return string(out), err
}

// artifact returns the path for a new file, which outlasts the test if DGATE_LOGS names a directory.
func artifact(t *testing.T, name string) string {
	dir := os.Getenv("DGATE_LOGS")
	if dir == "" {
		return filepath.Join(t.TempDir(), name)
	}
	path := filepath.Join(dir, t.Name(), name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Error(err)
	}
	return path
}

// logFile returns the path for a log whose end is shown if the test fails.
func logFile(t *testing.T, name string) string {
	path := artifact(t, name+".log")
	t.Cleanup(func() {
		if text, _ := os.ReadFile(path); t.Failed() {
			lines := strings.SplitAfter(string(text), "\n")
			t.Logf("log of %s:\n%s", name, strings.Join(lines[max(0, len(lines)-12):], ""))
		}
	})
	return path
}

// daemon runs a program until the test ends. The returned function kills it, calls f, and starts it again.
func daemon(t *testing.T, name string, args ...string) (without func(f func())) {
	t.Helper()
	log := logFile(t, name)
	p, err := harness.Run(exec.Command(name, args...), log)
	check(t, err)
	t.Cleanup(func() { p.Kill() })

	return func(f func()) {
		p.Kill()
		defer func() {
			next, err := harness.Run(exec.Command(name, args...), log)
			check(t, err)
			p = next
		}()
		f()
	}
}

// tempFile writes a file that exists until the test ends.
func tempFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	check(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// wantError checks that a command failed with a message.
func wantError(t *testing.T, err error, message string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), message) {
		t.Fatalf("got error %v, want one with %q", err, message)
	}
}
