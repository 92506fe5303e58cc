package caddymodule

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/moduletest"
)

// The gateways of one file share their bundles. The second one could not make its own, because the import is gone.
func TestModulesAreBundledOnce(t *testing.T) {
	dir := t.TempDir()
	for name, content := range map[string]string{
		"resources.yaml": "{modules: [{name: m, payloadFile: m.ts}], routes: [{name: r, paths: [/], modules: [m]}]}",
		"m.ts":           `export { requestHandler } from "./lib.ts";`,
		"lib.ts":         `export const requestHandler = () => new Response("from the library");`,
	} {
		writeFile(t, dir, name, content)
	}

	// A test cannot remove files, so the runner does when it is asked about the variable that is missing.
	removed := false
	runner := moduletest.Runner{Timeout: time.Minute}
	runner.AdviceForUnset = func(string) string {
		removed = removed || os.Remove(filepath.Join(dir, "lib.ts")) == nil
		return ""
	}

	mustPass(t, runner, writeFile(t, dir, "m.test.ts", `import { expect, gateway, test } from "dgate/test";
		const first = gateway("resources.yaml");
		const second = gateway("resources.yaml");
		test("both have the library", async () => {
			expect(await (await first.fetch("/")).text()).toBe("from the library");
			await expect(first.apply({ services: [{ name: "s", urls: ["{env.MISSING}"] }] })).rejects.toThrow();
			expect(await (await second.fetch("/")).text()).toBe("from the library");
		});`))
	if !removed {
		t.Error("the import still exists, want it removed before the second gateway starts")
	}
}
