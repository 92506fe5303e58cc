package stories

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// TestDevImports edits files that a module imports from outside the served directory.
func TestDevImports(t *testing.T) {
	t.Parallel()
	c := harness.New(t, "")
	root := t.TempDir()
	p := &project{t: t, dir: filepath.Join(root, "gateway"), site: c.Site, log: filepath.Join(c.Dir, "dev.log")}

	for _, dir := range []string{p.dir, filepath.Join(root, "shared")} {
		if err := os.Mkdir(dir, 0o750); err != nil {
			t.Fatal(err)
		}
	}

	p.save(
		"resources.yaml",
		`{modules: [{name: m, payloadFile: index.ts}], routes: [{name: r, paths: [/], methods: [GET], modules: [m]}]}`,
	)
	p.save("index.ts", `import { word } from "./sibling"; export default { fetch: () => new Response(word) }`)
	p.save("sibling.ts", `export * from "../shared/word"`)
	p.save("../shared/word.ts", `export const word = "one"`)
	defer p.serve(c)()
	p.await("+ route r")
	p.get("/", http.StatusOK, "one")

	p.save("../shared/word.ts", `export const word = "second"`)
	p.await("~ module m")
	p.get("/", http.StatusOK, "second")
	if log := read(t, p.log); strings.Contains(log, "no changes") {
		t.Errorf("applied without an edit:\n%s", log)
	}

	p.save("../shared/word.ts", `export * from "./new"`)
	p.await(`"./new" matches no file`)
	p.save("../shared/new.ts", "export const word = 'third';\nif (!word.length) new XMLHttpRequest();\n")
	p.await("warning: module m: shared/new.ts:2:23: XMLHttpRequest is not defined; use fetch")
	p.await("> 2 | if (!word.length)")
	p.get("/", http.StatusOK, "third")
}
