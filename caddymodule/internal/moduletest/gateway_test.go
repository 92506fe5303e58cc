package moduletest

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/zap"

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

	dir := t.TempDir()
	f := &file{path: filepath.Join(dir, "m.test.ts"), dir: dir, log: zap.NewNop()}
	if err := os.WriteFile(f.path, []byte(code), 0o600); err != nil {
		t.Fatal(err)
	}

	defer f.close()
	if err := f.load(t.Context(), time.Minute); err != nil {
		t.Fatalf("loading the file: %v", err)
	}
	if _, err := f.listTests(t.Context()); err != nil {
		t.Fatalf("listing its tests: %v", err)
	}
	if err := f.runTest(t.Context(), 0); err != nil {
		t.Fatalf("running its test: %v", err)
	}

	// This engine has no host modules, so it accepts the import only if the gateways have left their code in the cache.
	engine := js.NewEngine(js.Options{})
	engine.UseScriptCache(f.scripts)
	if _, err := engine.Compile(t.Context(), []js.Source{{Name: "m", Code: []byte(module)}}, js.Limits{}); err != nil {
		t.Errorf("compiling the module again: got %v, want the code from the file's cache", err)
	}
}
