package packages

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/js/npm"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// TestVerifiers gives the same good and bad input to packages in Node.js and in a module. Each file exports checks,
// which takes the keys, tokens and signatures that Node.js has made, and returns functions by name. Those whose name
// ends in "good" must accept, all others must reject, and both runtimes must return the same.
func TestVerifiers(t *testing.T) {
	names := mark.Sample(t, []string{"tokens"}, []string{"crypto", "tokens", "webhooks", "schemas"})
	engine := newEngine(t)
	input := runInNode(t, `import { input } from "./verifiers/input.mjs"; console.log(JSON.stringify(input))`)
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			code := fmt.Sprintf(`import { checks } from "./verifiers/%s.mjs";
				export async function test() {
					const results = {}, errors = {};
					for (const [name, check] of Object.entries(checks(%s))) {
						try { results[name] = (await check()) ?? false }
						catch (e) { results[name] = false; errors[name] = String(e) }
					}
					return [results, errors];
				}`, name, input)

			var want [2]map[string]any
			printed := runInNode(t, code+"console.log(JSON.stringify(await test()))")
			if err := json.Unmarshal(printed, &want); err != nil {
				t.Fatal(err)
			}
			bundle, _, err := npm.File{
				Path:          "verify.js",
				Code:          []byte(code),
				MaxBundleSize: resource.MaxModuleSize,
			}.Bundle()
			if err != nil {
				t.Fatal(err)
			}

			got, err := runBundle(t, engine, bundle)
			if err != nil {
				t.Fatal(err)
			}
			results, errs := got[0].(map[string]any), got[1].(map[string]any)

			for check, result := range want[0] {
				if accepted := result != false; accepted != strings.HasSuffix(check, "good") {
					t.Errorf("%s: Node.js returns %v, %v", check, result, want[1][check])
				}
				if diff := cmp.Diff(result, results[check]); diff != "" {
					t.Errorf("%s: %v (-Node.js +DGate):\n%s", check, errs[check], diff)
				}
			}

			t.Logf("%d checks", len(results))
		})
	}
}

// runInNode returns the output of an ES module.
func runInNode(t *testing.T, code string) []byte {
	t.Helper()
	node := exec.CommandContext(t.Context(), "node", "--input-type=module")
	node.Stdin, node.Stderr = strings.NewReader(code), t.Output()
	out, err := node.Output()
	if err != nil {
		t.Fatal(err)
	}
	return out
}
