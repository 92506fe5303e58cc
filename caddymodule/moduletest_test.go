package caddymodule

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/moduletest"
	"github.com/dgate-io/caddy-dgate/internal/js"
)

// runPassingFile runs a file whose tests must pass.
func runPassingFile(t *testing.T, path string) {
	t.Helper()
	result := moduletest.Runner{Timeout: time.Minute}.Run(t.Context(), path)
	if result.Err != nil {
		t.Errorf("%s: %v", path, result.Err)
	} else if len(result.Tests) == 0 {
		t.Errorf("%s has no tests", path)
	}

	for _, test := range result.Tests {
		if test.Err != nil {
			t.Errorf("%s: %s: %v\n%+v", path, test.Name, test.Err, test.Lines)
		}
	}
}

// TestFiles runs tests of what tests can do, and those of the examples.
func TestFiles(t *testing.T) {
	files, err := moduletest.Find([]string{"internal/moduletest/testdata", "../examples"})
	if err != nil {
		t.Fatal(err)
	}

	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			if _, err := os.Stat(filepath.Join(filepath.Dir(file), "package.json")); err == nil {
				t.Skip("it needs packages: .ci/run examples runs it")
			}
			runPassingFile(t, file)
		})
	}
}

// writeTestFile writes a file of tests.
func writeTestFile(t *testing.T, code string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "some.test.ts")
	if err := os.WriteFile(path, []byte(code), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// What fails in a promise fails the test, also if that does not await it.
func TestUnawaitedFailureFailsTheTest(t *testing.T) {
	path := writeTestFile(t, `import { expect, test } from "dgate/test";
test("resolves", () => { expect(Promise.resolve(1)).resolves.toBe(2); });
test("async", async () => { (async () => { expect(1).toBe(2); })(); });
test("handled", async () => { const late = Promise.reject(new Error("late")); await null; await expect(late).rejects.toThrow("late"); });
`)

	result := moduletest.Runner{Timeout: time.Minute}.Run(t.Context(), path)
	if len(result.Tests) != 3 {
		t.Fatalf("Run reported %d tests, want 3: %+v", len(result.Tests), result)
	}
	if result.Tests[2].Err != nil {
		t.Fatalf("the test that handles its rejection failed, want it to pass: %v", result.Tests[2].Err)
	}

	for i, test := range result.Tests[:2] {
		errs := js.Errors(test.Err)
		if len(errs) != 1 {
			t.Errorf("test %q has the errors %+v, want exactly one", test.Name, errs)
			continue
		}
		if errs[0].Line != i+2 {
			t.Errorf("test %q failed on line %d, want line %d", test.Name, errs[0].Line, i+2)
		}
		if !strings.HasPrefix(errs[0].Message, "expected 1 to be 2\n") {
			t.Errorf(`test %q failed with %q, want the first line "expected 1 to be 2"`, test.Name, errs[0].Message)
		}
	}
}

// What follows an answer would never run.
func TestUnawaitedRequestFailsTheTest(t *testing.T) {
	path := writeTestFile(t, `import { expect, gateway, test } from "dgate/test"; const gw = gateway({});
test("forgotten", () => { gw.fetch("/").then((r) => expect(r.status).toBe(200)); });
test("awaited", async () => { expect((await gw.fetch("/")).status).toBe(404); });
`)

	result := moduletest.Runner{Timeout: time.Minute}.Run(t.Context(), path)
	if len(result.Tests) != 2 {
		t.Fatalf("Run reported %d tests, want 2: %+v", len(result.Tests), result)
	}
	if result.Tests[1].Err != nil {
		t.Fatalf("the test that awaits its request failed, want it to pass: %v", result.Tests[1].Err)
	}

	errs := js.Errors(result.Tests[0].Err)
	if len(errs) != 1 {
		t.Fatalf("the test without await has the errors %+v, want exactly one", errs)
	}
	if errs[0].Line != 2 {
		t.Errorf("the test without await failed on line %d, want line 2", errs[0].Line)
	}
	if want := "the test ended before this assertion: await it"; errs[0].Message != want {
		t.Errorf("the test without await failed with %q, want %q", errs[0].Message, want)
	}
}

// A test shows why a request was not served, in our words only.
func TestRunnerShowsWhyRequestWasNotServed(t *testing.T) {
	path := writeTestFile(t, `import { gateway, test } from "dgate/test"; 
test("nope", async () => {
	const gw = gateway({ routes: [{ name: "a", paths: ["/a"], methods: ["GET"], use: [{ "key-auth": {} }] }] });
	await gw.fetch("/nope");
	await gw.fetch("/a");
	await gateway({ namespaces: [{ name: "default", errors: "json" }] }).fetch("/json");
});`)

	result := moduletest.Runner{Timeout: time.Minute}.Run(t.Context(), path)
	for _, want := range []string{
		"responded with 404: no route for /nope",
		"responded with 404: no route for /json",
		"responded with 401: the request has no key",
	} {
		if len(result.Tests) != 1 ||
			!slices.ContainsFunc(result.Tests[0].Lines, func(l moduletest.Line) bool { return l.Text == want }) {
			t.Errorf("%q is not in %+v", want, result)
		}
	}
}

// A test that computes for ever fails alone.
func TestEndlessTestFailsAlone(t *testing.T) {
	path := writeTestFile(
		t, `import { test } from "dgate/test"; test("endless", () => { while (true); }); test("next", () => {});`,
	)
	result := moduletest.Runner{Timeout: 500 * time.Millisecond}.Run(t.Context(), path)
	if len(result.Tests) != 2 {
		t.Fatalf("Run reported %d tests, want 2: %+v", len(result.Tests), result)
	}
	if js.KindOf(result.Tests[0].Err) == 0 {
		t.Errorf("the endless test ended with %v, want a script error", result.Tests[0].Err)
	}
	if result.Tests[1].Err != nil {
		t.Errorf("the test after the endless one failed, want it to pass: %v", result.Tests[1].Err)
	}
}

func TestTestsAfterFailedReloadAreNotRun(t *testing.T) {
	path := writeTestFile(t, `import { clock, test } from "dgate/test";
if (new Date().getFullYear() > 2100) throw new Error("too late");
test("overflows", () => { clock.set(new Date("2150-01-01")); const f = () => f() + 1; f(); });
test("next", () => {});
`)
	result := moduletest.Runner{Timeout: time.Minute}.Run(t.Context(), path)
	if len(result.Tests) != 2 {
		t.Fatalf("Run reported %d tests, want 2: %+v", len(result.Tests), result)
	}
	if err := result.Tests[1].Err; err == nil || !strings.HasPrefix(err.Error(), "not run") {
		t.Errorf(`the test after the failed reload ended with %v, want an error beginning with "not run"`, err)
	}
}
