package js

import (
	"strings"
	"testing"
)

// Each module has the same hooks and warnings whether it is stored as it is, or bundled with a package.
func TestOnlyDeclaredHooks(t *testing.T) {
	const (
		worker  = "\nexport default { fetch: () => 1 }"
		guard   = "function requestModifier() {}\n"
		kept    = "requestModifier runs as a hook although"
		dropped = "is not a hook"
		library = `const errorHandler = () => 1
export class App {
	errorHandler = errorHandler
	fetch = () => this.errorHandler()
	onError(f) { this.errorHandler = f; return this }
	clone() { const c = new App(); c.errorHandler = this.errorHandler; return c }
}
export const requestModifier = /* @__PURE__ */ Object(() => {})
export const hooks = () => ({ requestModifier() {} })
export class Runner { fetch() { this.requestModifier() } requestModifier() {} }
export class Bound { constructor() { this.requestModifier = this.requestModifier.bind(this) } fetch() {} requestModifier() {} }
export const install = () => { globalThis.requestHandler = () => {} }`
		app = "import { App } from 'lib'\n"
	)

	names := []string{"requestHandler", "requestModifier", "errorHandler"}
	for name, tt := range map[string]struct{ code, hooks, warning string }{
		"called by fetch": {
			"function requestHandler() {}\nexport default { fetch: () => requestHandler() }",
			"fetch",
			"main.ts:1:1: requestHandler " + dropped,
		},
		"passed on": {
			"const requestHandler = () => {}\nexport default { fetch: Object(requestHandler) }", "fetch", dropped,
		},
		"in a table": {
			"const requestHandler = () => {}\nconst all = { requestHandler }\nexport default { fetch: (n) => all[n]() }",
			"fetch",
			dropped,
		},
		"bound": {
			"function requestHandler() {}\nexport default { fetch: requestHandler.bind(null) }", "fetch", dropped,
		},
		"called in CommonJS": {
			"function requestHandler() {}\nmodule.exports = { fetch: () => requestHandler() }", "fetch", "?",
		},
		"called by a hook": {
			guard + "export const requestHandler = () => requestModifier()", "requestHandler", dropped,
		},
		"another hook": {guard + "export { requestModifier as errorHandler }", "errorHandler", dropped},
		"private method": {
			"class W { fetch() { this.requestHandler() } requestHandler() {} }\nexport default new W()",
			"fetch",
			dropped,
		},
		"private data": {
			"const errorHandler = {}\nexport default { fetch: () => errorHandler.run() }", "fetch", "",
		},
		"guard": {guard + worker, "fetch requestModifier", "main.ts:1:1: " + kept},
		"recursive guard": {
			"const requestModifier = (n) => n && requestModifier(0)" + worker, "fetch requestModifier", kept,
		},
		"wrapped guard": {
			"let requestModifier = () => {}\nrequestModifier = Object(requestModifier)" + worker,
			"fetch requestModifier",
			kept,
		},
		"inspected guard": {
			guard + "console.log(typeof requestModifier, requestModifier.name)" + worker, "fetch requestModifier", kept,
		},
		"shadowed guard": {
			guard + "export default { fetch: (requestModifier) => requestModifier() }", "fetch requestModifier", kept,
		},
		"destructured guard": {
			"const { requestModifier } = Object({ requestModifier() {} })" + worker, "fetch requestModifier", kept,
		},
		"global guard":       {"globalThis.requestModifier = () => {}" + worker, "fetch requestModifier", kept},
		"guard beside lib's": {app + guard + "export default new App()", "fetch requestModifier", "?"},
		"exported, called": {
			guard + "export { requestModifier }\nexport default { fetch: () => requestModifier() }",
			"fetch requestModifier",
			"",
		},
		"default member": {guard + "export default { requestModifier }", "requestModifier", ""},
		"plain script": {
			guard + "function requestHandler() { requestModifier() }", "requestHandler requestModifier", "?",
		},
		"imported": {
			"import { requestModifier } from 'lib'\nexport default { fetch: () => requestModifier() }", "fetch", "",
		},
		"re-exported":      {"export { requestModifier } from 'lib'", "requestModifier", ""},
		"imported global":  {"import { install } from 'lib'\ninstall() // requestHandler" + worker, "fetch", dropped},
		"framework":        {app + "export default new App().onError(() => 2)", "fetch", "?"},
		"spread framework": {app + "export default { ...new App() }", "fetch", "?"},
		"beside a framework": {
			app + "export default { fetch: new App().fetch, errorHandler() {} }", "fetch errorHandler", "",
		},
		"logged guard": {guard + "console.log(requestModifier)" + worker, "fetch requestModifier", kept},
		"tested guard": {
			guard + "if (requestModifier) Object(requestModifier && requestModifier !== null)" + worker,
			"fetch requestModifier",
			kept,
		},
		"inspected member": {
			"export default { requestModifier() {}, fetch() { return typeof this.requestModifier } }",
			"fetch requestModifier",
			"",
		},
		"bound member": {"import { Bound } from 'lib'\nexport default new Bound()", "fetch requestModifier", "?"},
		"spread guard": {
			"import { hooks, Runner } from 'lib'\nexport default { ...hooks(), fetch: () => new Runner() }",
			"fetch requestModifier",
			"",
		},
		"package's method": {
			"import { Runner } from 'lib'\nexport default new Runner()",
			"fetch",
			"the member requestModifier " + dropped,
		},
		"only imported": {
			"import { requestModifier } from 'lib'\nconsole.log(requestModifier)" + worker, "fetch", dropped,
		},
		"unrelated literal": {
			app + "const own = { errorHandler() {} }\nexport default new App().onError(own.errorHandler)", "fetch", "?",
		},
		"optional call": {
			"function requestHandler() {}\nexport default { fetch: () => requestHandler?.() }", "fetch", dropped,
		},
		"method by name": {
			"const w = { requestHandler() {}, fetch() { w.requestHandler() } }\nexport default w", "fetch", dropped,
		},
		"optional method": {
			"export default { requestHandler() {}, fetch() { this.requestHandler?.() } }", "fetch", dropped,
		},
		"hides fetch": {"export function requestHandler() {}" + worker, "requestHandler", "does not call fetch"},
	} {
		t.Run(name, func(t *testing.T) {
			for form, sources := range map[string][]Source{
				"stored": {ts(tt.code), {Name: "lib", Code: []byte(library)}},
				"bundled": {
					bundled(t, tt.code+"\nrequire('other')", map[string]string{
						"node_modules/lib/package.json":   "{}",
						"node_modules/lib/index.js":       library,
						"node_modules/other/package.json": "{}",
						"node_modules/other/index.js":     "",
					}),
				},
			} {
				e := NewEngine(
					Options{Hooks: names, DefaultExportMethods: map[string]string{"requestHandler": "fetch"}},
				)
				p := mustCompile(t, e, unhurried, sources...)
				vm, err := e.newVM(t.Context(), p, unhurried.withDefaults(), nil)
				if err != nil {
					t.Fatal(err)
				}

				e.watchdog.remove(&vm.watchdogSlot)
				var hooks []string
				for i, hook := range names {
					if vm.IsMemberHook(i) {
						hook = "fetch"
					}
					if p.HasHook(i) {
						hooks = append(hooks, hook)
					}
				}

				if got := strings.Join(hooks, " "); got != tt.hooks {
					t.Errorf("%s: hooks %q, want %q", form, got, tt.hooks)
				}

				// "?" stands for warnings that depend on the form.
				if tt.warning == "?" {
					continue
				}

				got := strings.Join(p.Warnings().Messages(), "\n")
				if !strings.Contains(got, tt.warning) {
					t.Errorf("%s: compiling gave the warnings %q, want one containing %q", form, got, tt.warning)
				}
				if tt.warning == "" && got != "" {
					t.Errorf("%s: compiling gave the warnings %q, want none", form, got)
				}
			}
		})
	}
}

func TestStubsCauseNoHookWarnings(t *testing.T) {
	for _, code := range []string{
		`export { default } from "./app"`,
		`import { requestModifier } from "./auth"; export default { fetch: () => requestModifier() }`,
		`import requestModifier from "./auth"; export default { fetch: () => requestModifier() }`,
	} {
		if got := warningsOf(newTestEngine(), ts(code)); got != nil {
			t.Errorf("%s: %q", code, got)
		}
	}
}
