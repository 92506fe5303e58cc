package browser

import (
	"encoding/base64"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// putModule stores a module and a route for it, and opens its editor.
func putModule(t *testing.T, c *harness.Caddy, p page, name, code string) {
	t.Helper()
	put(t, c, "module/default/"+name, `{"payload": `+quoted(base64.StdEncoding.EncodeToString([]byte(code)))+`}`)
	put(t, c, "route/default/"+name, `{"paths": ["/`+name+`"], "methods": ["GET"], "modules": ["`+name+`"]}`)
	p.show("#/module/default/" + name)
	p.await(`document.querySelector("textarea.source-text")?.value === ` + quoted(code))
}

// Code is typed in colours, with its mistakes where they are, and what looks like HTML stays text.
func consoleModule(t *testing.T, c *harness.Caddy, p page) {
	putModule(t, c, p, "typed", "// "+evil+"\nexport const requestHandler = (ctx) => {}")
	p.await(`[...CSS.highlights.get("code-comment")].join() === ` + quoted("// "+evil))
	if got := p.run(`String(document.querySelectorAll("main img, main style").length)`); got != "0" {
		t.Errorf("HTML in the code became %s elements, want 0", got)
	}

	p.do(chromedp.Focus(".source-text"))
	p.run(`(document.activeElement.setSelectionRange(1e6, 1e6), "")`)
	p.do(chromedp.KeyEvent(kb.ArrowLeft + kb.Enter + "ctx.response().send(;"))
	p.see(".mistakes button", `3:23Unexpected ";"`)
	p.see("[role=status]", `1 error. Line 3: Unexpected ";"`)
	p.await(`[...CSS.highlights.get("code-mistake")].join() === ";"`)
	p.press(".mistakes button", "Unexpected")
	p.do(chromedp.KeyEvent(`"typed")` + kb.ArrowDown + kb.Enter + "if (true) {" + kb.Enter + "}"))
	p.await(`!document.querySelector(".mistakes li") && !document.querySelector(".beside .primary").disabled`)
	p.do(chromedp.KeyEvent(kb.Escape), chromedp.KeyEvent(kb.Tab))
	if got := p.run(`document.activeElement.className`); got == "source-text" {
		t.Error("Tab does not leave the text after Esc")
	}

	p.do(chromedp.Focus(".source-text"), chromedp.KeyEvent("s", chromedp.KeyModifiers(chromedp.ModifierCtrl)))
	p.see(".notice", "is saved")
	switch a, err := harness.Get(c.Site + "/typed"); {
	case err != nil:
		t.Errorf("GET /typed after saving: %v", err)
	case a.Status != http.StatusOK || a.Body != "typed":
		t.Errorf(`GET /typed after saving = %d %q, want 200 "typed"`, a.Status, a.Body)
	}

	want(
		t,
		get(t, c, "module/default/typed"),
		base64.StdEncoding.EncodeToString(
			[]byte(
				"// "+evil+
					"\nexport const requestHandler = (ctx) => {\n  ctx.response().send(\"typed\");\n}\nif (true) {\n}",
			),
		),
	)
}

// A test request runs what is typed, and changes nothing.
func consoleModuleTest(t *testing.T, c *harness.Caddy, p page) {
	const code = "export const requestHandler = (ctx) => { ctx.response().send('old') }"
	putModule(t, c, p, "tried-out", code)
	p.run(`(async () => { // what is in a field is no mutation, which await waits for
		while (document.querySelector(".trial [aria-label=URL]").value !== "/tried-out") await new Promise(requestAnimationFrame);
		return "";
	})()`)

	p.do(chromedp.Focus(".source-text"))
	p.run(
		`(document.activeElement.select(), document.execCommand("insertText", false, ` +
			quoted(
				"export const requestHandler = (ctx) => {\n  console.log(`"+evil+"`);\n  ctx.response().send(`"+evil+
					"`);\n  nothing();\n}",
			) + `), "")`,
	)

	p.do(chromedp.KeyEvent("\r", chromedp.KeyModifiers(chromedp.ModifierCtrl)))
	p.see(".answer .bad", "was aborted")
	p.see(".answer .console", evil)
	p.see(".answer .steps", "tried-out requestHandler")
	p.press(".answer .place", "4:3requestHandler: ReferenceError: nothing is not defined")
	got := p.run(`document.activeElement.value.slice(document.activeElement.selectionStart)`)
	if got != "nothing();\n}" {
		t.Errorf("clicking the error put the cursor before %q, want it before nothing()", got)
	}

	p.do(chromedp.KeyEvent("//"), chromedp.KeyEvent("\r", chromedp.KeyModifiers(chromedp.ModifierCtrl)))
	p.see(".answer .verdict", "200")
	p.see(".answer-body", evil)
	if a, err := harness.Get(c.Site + "/tried-out"); err != nil || a.Body != "old" {
		t.Errorf(`GET /tried-out after the test runs = %v, %v, want the stored module's body "old"`, a, err)
	}

	// or the page asks whether to leave
	p.run(`(document.querySelector(".source-text").value = ` + quoted(code) + `, "")`)
}

// What is suggested comes from the declarations, and typing goes on as if nothing were.
func consoleModuleCompletion(t *testing.T, c *harness.Caddy, p page) {
	putModule(t, c, p, "completed", "export const requestHandler = () => {}")
	p.do(chromedp.Focus(".source-text"))
	p.run(`(document.activeElement.select(), "")`)
	p.do(chromedp.KeyEvent("export const requestH"))
	p.see(".completion li", "requestHandler")
	p.do(chromedp.KeyEvent(kb.Tab + " = (ctx) => {" + kb.Enter + "ctx.response().se"))
	p.see(".completion li", "send(")
	p.do(chromedp.KeyEvent(kb.ArrowDown))
	p.see(".completion .help", "Sends")
	p.see(".completion li[aria-selected=true]", "send")
	p.do(chromedp.KeyEvent(kb.Tab + "(ctx.request().pat"))
	p.see(".completion li", "path")
	p.do(chromedp.KeyEvent("h)" + kb.Enter + "}"))
	const code = "export const requestHandler = (ctx) => {\n  ctx.response().send(ctx.request().path)\n}"
	if got := p.run(`document.querySelector(".source-text").value`); got != code {
		t.Errorf("the code is\n%s", got)
	}

	p.do(chromedp.KeyEvent("s", chromedp.KeyModifiers(chromedp.ModifierCtrl)))
	p.see(".notice", "is saved")

	put(t, c, "module/default/standard", `{"payload": "MQ==", "edition": 2027}`)
	p.show("#/module/default/standard")
	p.await(`document.querySelector("textarea.source-text")?.value === "1"`)
	p.do(chromedp.Focus(".source-text"))
	p.run(`(document.activeElement.select(), "")`)
	p.do(chromedp.KeyEvent("ctx.request().headers.ge"))
	p.see(".completion li", "string | null")
	p.run(`(document.activeElement.select(), "")`)
	p.do(chromedp.KeyEvent("1")) // so that leaving the page loses no edit
}

// The editor suggests the message hooks and the members of their parameters, and a new step asks for their module.
func consoleMessageHooks(t *testing.T, c *harness.Caddy, p page) {
	const code = "export function clientMessage() {}"
	putModule(t, c, p, "messages", code)
	retype := func(text string) {
		p.do(chromedp.Focus(".source-text"))
		p.run(`(document.activeElement.select(), "")`)
		p.do(chromedp.KeyEvent(text))
	}

	const hook = "export const clientMessage: DGate.MessageHook = (ctx, msg) => "
	for _, tt := range []struct{ typed, want string }{
		{"export const cl", "clientMessage"},
		{hook + "msg.", "data|readJson|writeJson|drop"},
		{hook + "ctx.socket().c", "close|closeAt"},
		{hook + "ctx.res", "response"},
	} {
		retype(tt.typed)
		p.texts(".completion li b", tt.want)
	}
	retype(code) // so that leaving the page loses no edit

	put(t, c, "route/default/messages", `{"paths": ["/messages"]}`)
	p.show("#/route/default/messages")
	p.choose("select.add", "websocket")
	p.texts(".policies .field:not([hidden]) .name", "Module")
	p.replace("websocket.module", "messages")
	p.save()
	want(t, get(t, c, "route/default/messages"), `"use":[{"websocket":{"module":"messages"}}]`)

	p.show("#/route")
	remove(t, c, "route/default/messages")
}

// A bundle opens as its source, and saving other fields leaves it as it is.
func consoleModuleBundle(t *testing.T, c *harness.Caddy, p page) {
	const source = "import { word } from \"words\";\nexport const requestHandler = (ctx: DGate.ModuleContext) => ctx.response().send(word);\n"
	dir := t.TempDir()
	if err := os.CopyFS(dir, fstest.MapFS{
		"app.ts":                          {Data: []byte(source)},
		"node_modules/words/package.json": {Data: []byte(`{"name": "words"}`)},
		"node_modules/words/index.js":     {Data: []byte(`export const word = "bundled";`)},
	}); err != nil {
		t.Fatal(err)
	}
	if out, err := c.Command(
		t.Context(), "dgate-cli", "module", "create", "bundled", "payload@="+filepath.Join(dir, "app.ts"),
	).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	put(t, c, "route/default/bundled", `{"paths": ["/bundled"], "modules": ["bundled"], "use": [{"key-auth": {}}]}`)
	p.show("#/module/default/bundled")
	p.see(".callout", "app.ts was bundled with words")
	p.see("[aria-label='Used by'] .row", "/bundled")
	p.replace("payload", "read-only")
	p.press("summary", "More")
	p.fill("tags[0]", "kept")
	p.do(chromedp.Focus(".trial [aria-label=URL]"))
	p.run(`(document.activeElement.select(), document.execCommand("insertText", false, "/bundled?typed"), "")`)
	p.save()
	p.await(
		`document.querySelector(".source-text").value === ` + quoted(source) +
			` && document.querySelector(".trial [aria-label=URL]").value === "/bundled?typed"`,
	)

	p.press(".trial button", "Run")
	p.see(".answer .verdict", "401")
	p.press(".trial label", "Skip authentication")
	p.press(".trial button", "Run")
	p.see(".answer-body", "bundled")

	p.press("button", "Edit the bundle")
	p.replace("payload", p.run(`document.querySelector(".source-text").value.replace('"bundled"', '"patched"')`))
	p.save()
	p.await(`!document.querySelector(".callout")`) // the embedded source would be out of date
	p.press(".trial button", "Run")
	p.see(".answer-body", "patched")
}

// A hook that expects the real upstream's response may fail in a trial, so the result says what has responded.
func TestRunNamesStandIn(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)
	put(t, c, "service/default/app", `{"urls": ["`+harness.NewUpstream(t, "up", harness.HTTP).URL+`"]}`)
	put(t, c, "module/default/tag", moduleOf(`export const responseModifier = () => {};`))
	put(t, c, "route/default/orders", `{"paths": ["/orders"], "service": "app", "use": [{"module": "tag"}]}`)

	p := openConsole(t, b, c.Site)
	p.show("#/module/default/tag")
	p.await(`document.querySelector(".trial [aria-label=URL]")?.value === "/orders"`)
	p.press(".trial button", "Run")
	p.see(".answer .stand-in", "in place of the upstream")
}
