package moduletest

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// The gateways of one file share their bundles. The second one could not make its own, because the import is gone.
func TestModulesAreBundledOnce(t *testing.T) {
	dir := t.TempDir()
	for name, content := range map[string]string{
		"resources.yaml": "{modules: [{name: m, payloadFile: m.ts}], routes: [{name: r, paths: [/], modules: [m]}]}",
		"m.ts":           `export { requestHandler } from "./lib.ts";`,
		"lib.ts":         `export const requestHandler = () => new Response("from the library");`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	r := resourceArgs{testFile: &file{dir: dir}, paths: []string{filepath.Join(dir, "resources.yaml")}}

	if _, err := r.load(); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(dir, "lib.ts")); err != nil {
		t.Fatal(err)
	}

	loaded, err := r.load()
	if err != nil {
		t.Fatal(err)
	}

	var code []byte
	for _, r := range loaded {
		if module, ok := r.Object.(*resource.Module); ok {
			code = module.Payload
		}
	}
	if !bytes.Contains(code, []byte("from the library")) {
		t.Errorf("got the code %s", code)
	}
}
