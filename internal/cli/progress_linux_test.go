package cli_test

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/dgate-io/caddy-dgate/internal/cli"
)

// openTerminal returns a pseudo-terminal in which lines were typed, and a function that closes it and returns
// what it has shown.
func openTerminal(t *testing.T, typed ...string) (terminal *os.File, screen func() string) {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skip(err)
	}
	t.Cleanup(func() { master.Close() })

	number, err := unix.IoctlGetUint32(int(master.Fd()), unix.TIOCGPTN)
	if err != nil || unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0) != nil {
		t.Skip("no pseudo-terminal")
	}
	terminal, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skip(err)
	}

	for _, line := range typed {
		fmt.Fprintln(master, line)
	}
	shown := make(chan []byte)
	go func() {
		all, _ := io.ReadAll(master) // it ends with EIO
		shown <- all
	}()

	return terminal, func() string {
		terminal.Close()
		return string(<-shown)
	}
}

// onTerminal runs a command whose standard error is a terminal.
func (sh *shell) onTerminal(t *testing.T, args ...string) (stdout, screen string) {
	t.Helper()
	terminal, shown := openTerminal(t)
	var out strings.Builder
	cli.Program{LookupEnv: emptyEnv}.Run(
		t.Context(), append(args, "--admin", sh.url), strings.NewReader(""), &out, terminal,
	)
	return out.String(), shown()
}

func TestProgress(t *testing.T) {
	files := map[string]string{"r.yaml": "collections: [{name: c}]", "backup": "not a backup"}
	watched, piped := newShell(t, files), newShell(t, files)
	for _, tt := range []struct {
		line string
		want []string
	}{
		{"apply -f FILES/r.yaml", []string{"reading files", "planning", "applying batch 1 of 1"}},
		{"export", []string{"exporting resource 1"}},
		{"restore FILES/backup --yes", []string{"restore"}},
	} {
		stdout, screen := watched.onTerminal(
			t, strings.Fields(strings.ReplaceAll(tt.line, "FILES", filepath.ToSlash(watched.dir)))...,
		)
		for _, text := range tt.want {
			if !strings.Contains(screen, "\r"+text) {
				t.Errorf("%s does not show %q: %q", tt.line, text, screen)
			}
		}

		want := piped.run(t, tt.line)
		_, left, _ := strings.Cut(screen[max(0, strings.LastIndex(screen, " \r")):], "\r") // after the line is erased
		left = strings.NewReplacer(watched.dir, "FILES", "\r\n", "\n").Replace(left)
		if stdout != want.Stdout || left != want.Stderr {
			t.Errorf("%s: %q and %q; piped: %+v", tt.line, stdout, left, want)
		}
	}
}
