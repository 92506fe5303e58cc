package caddymodule

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/moduletest"
	"github.com/dgate-io/caddy-dgate/internal/js"
)

func TestGatewaysShareCodeButNoState(t *testing.T) {
	const module = "import 'dgate'; let count = 0; const name = process.env.NAME;" +
		"export const requestHandler = () => new Response(name + ++count);"
	const code = `import { expect, gateway, test } from "dgate/test";
		const payload = "` + module + `";
		const resources = { modules: [{ name: "m", payload }], routes: [{ name: "r", paths: ["/"], modules: ["m"] }] };
		const a = gateway(resources, { env: { NAME: "a" } });
		const b = gateway(resources, { env: { NAME: "b" } });
		test("each has its own variables", async () => {
			expect(await (await a.fetch("/")).text()).toBe("a1");
			expect(await (await b.fetch("/")).text()).toBe("b1");
		});`

	// The second file must count from 1 again.
	runner := moduletest.Runner{Timeout: time.Minute, Scripts: js.NewScriptCache()}
	for _, name := range []string{"first.test.ts", "second.test.ts"} {
		mustPass(t, runner, writeFile(t, t.TempDir(), name, code))
	}

	// This engine has no host modules, so it accepts the import only if the gateways have left their code in the cache.
	engine := js.NewEngine(js.Options{})
	engine.UseScriptCache(runner.Scripts)
	source := js.Source{Name: "m", Code: []byte(module), StandardObjects: true}
	if _, err := engine.Compile(t.Context(), []js.Source{source}, js.Limits{}); err != nil {
		t.Errorf("compiling the module again: got %v, want the code from the runner's cache", err)
	}
}

func TestSharedCodeFollowsEdits(t *testing.T) {
	dir := t.TempDir()
	writeFile(t, dir, "m.ts", `import { word } from "./word.ts";
		export const requestHandler = () => new Response(word);`)

	runner := moduletest.Runner{Timeout: time.Minute, Scripts: js.NewScriptCache()}
	for _, word := range []string{"before", "after"} {
		writeFile(t, dir, "word.ts", fmt.Sprintf("export const word = %q;", word))
		mustPass(t, runner, writeFile(t, dir, "m.test.ts", `import { expect, gateway, test } from "dgate/test";
			const gw = gateway({
				modules: [{ name: "m", payloadFile: "m.ts" }], routes: [{ name: "r", paths: ["/"], modules: ["m"] }],
			});
			test("word", async () => expect(await (await gw.fetch("/")).text()).toBe("`+word+`"));`))
	}
}

// writeFile writes a file, and returns its path.
func writeFile(t *testing.T, dir, name, content string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// mustPass runs a file that has one test.
func mustPass(t *testing.T, runner moduletest.Runner, path string) {
	t.Helper()
	got := runner.Run(t.Context(), path)
	if got.Err != nil || len(got.Tests) != 1 || got.Tests[0].Err != nil {
		t.Fatalf("got %+v, want one test that passes", got)
	}
}
