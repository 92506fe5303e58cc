package packages

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
)

// flowDriver defines trace, which runs a function and returns what it logged, yielded, returned and threw. A generator
// is resumed with the given method after its first value.
const flowDriver = `
let events;
const log = (x) => events.push(String(x));
const fail = (x) => { throw x };
async function trace(f, method) {
	events = [];
	const g = f(), failed = (e) => log("!" + e);
	if (g.then) await g.then(log, failed);
	else for (const k of ["next", method, "next", "next"]) {
		try { log(JSON.stringify(await g[k](k))) } catch (e) { failed(e) }
	}
	return events.join();
}
`

// flow generates functions that nest try statements, loops and generators.
type flow struct {
	*rand.Rand
	async, generator bool
}

var flowPlaceholder = regexp.MustCompile(`NUMBER|BLOCK|ITERATOR`)

func (f flow) pick(choices ...string) string { return choices[f.IntN(len(choices))] }

func (f flow) function(depth int) string {
	head := "function"
	if f.async {
		head = "async " + head
	}
	if f.generator {
		head += "*"
	}
	return head + " () " + f.block(depth)
}

func (f flow) block(depth int) string {
	code := f.statement(depth)
	if f.IntN(2) == 0 {
		code += " " + f.statement(depth)
	}
	return "{ " + code + " }"
}

func (f flow) statement(depth int) string {
	loop := "for"
	simple := []string{"log(NUMBER);", "log(NUMBER);", "fail(NUMBER);", "if (log) return NUMBER;"}
	if f.async {
		loop = "for await"
		simple = append(
			simple, "log(await NUMBER);", "log(await NUMBER);", "await Promise.reject(NUMBER);",
			"if (log) return { then: (_, reject) => reject(log(NUMBER)) };",
		)
	}

	choices := []string{
		"try BLOCK finally BLOCK", "try BLOCK finally BLOCK", "try BLOCK catch (e) { log(e); BLOCK }",
		"try { try BLOCK finally { fail(NUMBER) } } catch {}", // cancels a return
		loop + " (const x of ITERATOR) { log(x); BLOCK " + f.pick("", "break") + " }",
	}
	if f.generator {
		simple = append(simple, "log(yield NUMBER);", "log(yield NUMBER);", "yield NUMBER;", "yield NUMBER;")
		choices = append(choices, "log(yield* ITERATOR);")
	}
	if depth == 0 || f.IntN(4) == 0 {
		choices = simple
	}

	return flowPlaceholder.ReplaceAllStringFunc(f.pick(choices...), func(name string) string {
		switch name {
		case "BLOCK":
			return f.block(depth - 1)
		case "ITERATOR":
			return "(" + flow{f.Rand, f.async, true}.function(depth-1) + ")()"
		}
		return strconv.Itoa(f.IntN(100))
	})
}

// TestControlFlow compares generated functions with Node.js. Async generators depend on esbuild's helpers and on the
// compiler's corrections to them, which an update of esbuild can silently disable.
func TestControlFlow(t *testing.T) {
	if testing.Short() {
		t.Skip("starts Node.js")
	}
	random := seedtest.Rand(1, 2)
	calls := make([]string, 400)

	for i := range calls {
		f := flow{random, i%4 != 0, i%4 != 1}
		calls[i] = fmt.Sprintf(
			"await trace(%s, %q)", f.function(2+random.IntN(2)), f.pick("return", "return", "next", "throw"),
		)
	}

	code := flowDriver + "export const test = async () => [[\n" + strings.Join(calls, ",\n") + "]];\n"

	node := exec.CommandContext(t.Context(), "node", "--input-type=module")
	node.Stdin, node.Stderr = strings.NewReader(code+"console.log(JSON.stringify((await test())[0]))"), t.Output()
	out, err := node.Output()
	if err != nil {
		t.Fatal(err)
	}

	var want []string
	if err := json.Unmarshal(out, &want); err != nil {
		t.Fatal(err)
	}
	result, err := runBundle(t, js.NewEngine(js.Options{Hooks: []string{"test"}}), []byte(code))
	if err != nil {
		t.Fatal(err)
	}

	for i, call := range calls {
		if got := result[0].([]any)[i]; got != want[i] {
			t.Errorf("%s\nDGate:   %s\nNode.js: %s", call, got, want[i])
		}
	}
}
