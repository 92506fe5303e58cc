package command

import (
	"bufio"
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestWatch: a file that changes runs again, alone if it is a test.
func TestWatch(t *testing.T) {
	dir := t.TempDir()
	write := func(name, code string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(code), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	write(
		"a.test.ts",
		`import { test } from "dgate/test"; import { x } from "./lib/x"; test("a", () => { if (x) throw new Error("broken"); });`,
	)
	write("b.test.ts", `import { test } from "dgate/test"; test("b", () => {});`)
	if err := os.Mkdir(filepath.Join(dir, "lib"), 0o700); err != nil {
		t.Fatal(err)
	}

	write("lib/x.ts", "export const x = 0;")
	ctx, stop := context.WithCancel(t.Context())
	out, in := io.Pipe()
	done := make(chan error, 1)
	go func() {
		done <- testOptions{Timeout: time.Minute}.runAndWatch(ctx, in, []string{dir})
		in.Close() //nolint:errcheck // it cannot fail
	}()

	lines := bufio.NewScanner(out)
	expect := func(want string) {
		t.Helper()
		for lines.Scan() {
			if strings.Contains(lines.Text(), " in ") {
				if !strings.HasPrefix(lines.Text(), want+" in ") {
					t.Errorf("%q, want %s", lines.Text(), want)
				}
				return
			}
		}
		t.Fatalf("it has ended, want %s", want)
	}

	expect("2 passed")
	write(
		"b.test.ts",
		`import { test } from "dgate/test"; test("b", () => {}); test("c", () => {}); test("d", () => {});`,
	)

	expect("3 passed")
	write("lib/x.ts", "export const x = 12;")
	expect("1 failed, 3 passed")
	stop()
	for lines.Scan() { // so that it can write
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
}
