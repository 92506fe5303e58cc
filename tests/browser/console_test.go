package browser

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

func quoted(text string) string {
	data, _ := json.Marshal(text) // a text always can be
	return string(data)
}

// encoded returns the JSON of a module's payload.
func encoded(code string) string { return quoted(base64.StdEncoding.EncodeToString([]byte(code))) }

// get returns a resource, or its status if there is none.
func get(t *testing.T, c *harness.Caddy, resource string) string {
	t.Helper()
	a, err := harness.Get(c.Admin + "/dgate/api/v1/" + resource)
	if err != nil {
		t.Fatal(err)
	}
	if a.Status != http.StatusOK {
		return fmt.Sprint(a.Status)
	}
	return a.Body
}

// remove deletes a resource.
func remove(t *testing.T, c *harness.Caddy, resource string) {
	t.Helper()
	a, err := harness.Do(t.Context(), harness.Request{Method: "DELETE", URL: c.Admin + "/dgate/api/v1/" + resource})
	if err != nil || a.Status/100 != 2 {
		t.Fatalf("DELETE %s = %v, %v, want status 2xx", resource, a, err)
	}
}

// evil is a text that would do something if it became a part of a page.
const evil = `<img src=x onerror=alert(1)><style>*{display:none}</style>`

func TestConsole(t *testing.T) {
	last := mark.Sample(t, "change", "") // the sample ends after this story
	t.Parallel()
	c := harness.Start(t, consoleFile)
	b := newBrowser(t)

	for _, story := range []struct {
		name string
		site string
		test func(t *testing.T, c *harness.Caddy, p page)
	}{
		{"live", c.Site, consoleLive},
		{"change", c.Site, consoleChange},
		{"file", c.Site, consoleFileOf},
		{"menus", c.Site, consoleMenus},
		{"order", c.Site, consoleOrder},
		{"delete", c.Site, consoleDelete},
		{"delete shared", c.Site, consoleDeleteShared},
		{"exposure", c.Site, consoleExposure},
		{"history", c.Site, consoleHistory},
		{"candidate", c.Site, consoleCandidate},
		{"rollout", c.Site, consoleRollout},
		{"key", c.Site, consoleKey},
		{"document", c.Site, consoleDocument},
		{"module", c.Site, consoleModule},
		{"module test", c.Site, consoleModuleTest},
		{"module completion", c.Site, consoleModuleCompletion},
		{"message hooks", c.Site, consoleMessageHooks},
		{"module bundle", c.Site, consoleModuleBundle},
		{"conflict", c.Site, consoleConflict},
		{"drafts", c.Site, consoleDrafts},
		{"methods", c.Site, consoleMethods},
		{"health checks", c.Site, consoleHealthChecks},
		{"certificate", c.Site, consoleCertificate},
		{"integers", c.Site, consoleIntegers},
		{"commands", c.Site, consoleCommands},
		{"options", c.Site, consoleOptions},
		{"error places", c.Site, consoleErrorPlaces},
		{"map values", c.Site, consoleMapValues},
		{"new resources", c.Site, consoleNewResources},
		{"switcher", c.Site, consoleSwitcher},
		{"relations", "http://" + c.Raft, consoleRelations},
		{"accessibility", c.Site, consoleAccessibility},
		{"skip link", c.Site, consoleSkipLink},
		{"guard step", c.Site, consoleGuardStep},
		{"lost server", c.Site, consoleLostServer},
		{"many routes", c.Site, consoleManyRoutes},
		{"token", "http://" + c.Raft, consoleToken},
		{"reader", "http://" + c.Raft, consoleReader},
		{"writer of one namespace", "http://" + c.Raft, consoleLimitedWriter},
	} {
		if !t.Run(story.name, func(t *testing.T) { story.test(t, c, openConsole(t, b, story.site)) }) {
			return // the stories share a Caddy, where this one may have left a candidate or a domain
		}
		if story.name == last {
			return
		}
	}
}

func consoleLive(t *testing.T, c *harness.Caddy, p page) {
	put(t, c, "service/default/up", fmt.Sprintf(`{"urls": [%q]}`, harness.NewUpstream(t, "up", harness.HTTP).URL))
	put(
		t, c, "module/default/says",
		`{"payload": `+
			quoted(
				base64.StdEncoding.EncodeToString(
					[]byte("export const requestModifier = () => console.error("+quoted(evil)+")"),
				),
			)+`}`,
	)

	put(t, c, "route/default/shop", `{"paths": ["/shop/*"], "methods": ["GET"], "service": "up", "modules": ["says"]}`)
	watch := p.holdTail(c.Site)
	p.see(".live-state", "Connecting")
	watch()
	p.see(".live-state", "Waiting for requests")

	for _, path := range []string{"/shop/tea?x=1", "/nothing/" + strings.ReplaceAll(evil, " ", "%20")} {
		if _, err := harness.Get(c.Site + path); err != nil {
			t.Fatal(err)
		}
	}

	p.see(".row", "/nothing/"+evil)
	p.press(".row", "/shop/tea")
	p.see(".panel .console", evil)
	p.see(".panel .steps", "up")
	p.see(".panel dd", "default, no domain matches the host")

	// Words match anywhere, so "404" alone would select both requests on a port such as 40445.
	p.do(chromedp.SendKeys(".filter", "404 nothing"))
	p.await(`document.querySelectorAll(".live .row").length === 1`)

	// The ID in an error response selects its request.
	refused, err := harness.Get(c.Site + "/nothing/else")
	if err != nil {
		t.Fatal(err)
	}
	p.see(".row", "/nothing/else")
	p.do(chromedp.SendKeys(".filter", " "+refused.Header.Get("X-Request-Id")))
	p.await(`document.querySelectorAll(".live .row").length === 1`)
	p.see(".row", "/nothing/else")

	p.press(".choice label", "Routes")
	p.see(".traffic th", "shop")
	if got := p.run(`String(document.querySelectorAll("body img, body style").length)`); got != "0" {
		t.Errorf("%s elements were made of texts", got)
	}
}

// What the console shows as a file and as a command does what it does itself.
func consoleChange(t *testing.T, c *harness.Caddy, p page) {
	put(t, c, "service/default/far", `{"urls": ["http://127.0.0.1:1"]}`)
	p.press("nav a", "Routes")
	p.press(".button", "New route")
	p.fill("name", "ids")
	p.fill("paths[0]", "shop")
	p.press(".methods label", "GET")
	p.fill("service", "far")
	p.see(".field .bad", `"shop" is not a valid pattern`)
	p.do(chromedp.SendKeys(`[data-at="paths[0]"]`, kb.Home+"/{id:[0-9]{1,3}}/"))
	p.choose("select.add", "cors")
	p.fill("cors.origins[0]", "https://shop.example")
	p.press(".offers button", "Condition")
	p.do(chromedp.SendKeys(`[data-at="use[0]"] [data-at="when"]`, "method('GET')"))
	p.awaitValidForm()
	p.see(".preview-body", "route default/ids is created")
	p.press(".preview label", "Resource file")

	file := filepath.Join(t.TempDir(), "shop.yaml")
	err := os.WriteFile(file, []byte(p.run(`document.querySelector(".preview-body").textContent`)), 0o600)
	if err != nil {
		t.Fatal(err)
	}

	p.press(".preview label", "Command")
	command := p.run(`document.querySelector(".preview-body").textContent`)
	p.press("button", "Create route")
	p.see("h1", "ids")
	p.see(".head", "version")

	saved := get(t, c, "route/default/ids")
	want(
		t, saved, `"paths":["/{id:[0-9]{1,3}}/shop"]`,
		`"use":[{"cors":{"origins":"https://shop.example"},"when":"method('GET')"}]`,
	)

	for _, line := range []string{"dgate-cli diff -f " + file, command} {
		if out, err := c.Command(t.Context(), "sh", "-c", line).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", line, err, out)
		}
	}

	if got := get(t, c, "route/default/ids"); got != saved {
		t.Errorf("the command\n%s\nhas made\n%s\nof\n%s", command, got, saved)
	}
	put(t, c, "route/default/ids", `{"paths": ["/other"], "methods": ["GET"], "service": "far"}`)
	p.press(".methods label", "PUT")
	p.see(".beside .bad", "This route has changed since")
	p.press(".beside button", "Reload")
	p.await(`document.querySelector("[data-at='paths[0]']").value === "/other"`)
	p.save()
	want(t, get(t, c, "route/default/ids"), `"paths":["/other"]`, `"methods":["GET","PUT"]`)
}

// Texts that YAML would take for something else are texts in a resource file.
func consoleFileOf(t *testing.T, c *harness.Caddy, p page) {
	texts := []string{
		"yes", "Null", "~", "1e3", "0o17", "0x1F", "1_000", "12:30", "2030-12-31", "2030-12-31T18:00:00Z", ".5", ".inf",
		"-", "- a", "? a", "a: b", "a #b",
		"#a", "@a", "*a", "&a", "!a", "%a", "|", ">", "'a'", `"a"`, " a", "a ", "", "a\nb", "a\tb", "{a}", "[a]", "a,b",
		"é", "\u2028", "1m", "http://a:80/b", evil,
	}

	data, err := json.Marshal(map[string]any{
		"texts":  texts,
		"none":   nil,
		"empty":  map[string]any{},
		"list":   []any{[]any{}, []any{1.5, true}},
		"number": 12345678901234567,
	})
	if err != nil {
		t.Fatal(err)
	}

	put(t, c, "consumer/default/odd", `{"data": `+string(data)+`}`)
	p.show("#/consumer/default/odd")
	p.press(".preview label", "Resource file")
	text := p.run(`document.querySelector(".preview-body").textContent`)
	file := filepath.Join(t.TempDir(), "odd.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := c.Command(t.Context(), "dgate-cli", "diff", "-f", file).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s\n%s", err, out, text)
	}
}

func consoleOrder(t *testing.T, c *harness.Caddy, p page) {
	put(t, c, "service/default/steps", `{"urls": ["http://127.0.0.1:1"]}`)
	put(
		t,
		c,
		"route/default/steps",
		`{"paths": ["/steps"], "methods": ["GET"], "service": "steps", "use": [{"ip": {"deny": "10.0.0.1"}}, {"cors": {"max_age": "5m", "origins": "*"}}, {"cache": {}}]}`,
	)

	p.show("#/route/default/steps")
	order := func(want string) {
		t.Helper()
		p.await(`[...document.querySelectorAll(".policies b")].map((e) => e.textContent).join() === ` + quoted(want))
	}

	order("ip,cors,cache")
	p.await(`!document.querySelector(".cards").textContent.includes("Loading")`) // which moves the form
	p.do(chromedp.Focus(".policies li:nth-child(3) .handle"), chromedp.KeyEvent(kb.ArrowUp))
	order("ip,cache,cors")
	p.awaitValidForm() // the preview of the change must not appear during the drag
	p.do(chromedp.DragAndDrop(".policies li:nth-child(1) .handle", ".policies li:nth-child(3) .handle"))
	order("cache,cors,ip")
	p.run(`String(dispatchEvent(new PointerEvent("pointercancel")))`) // as when a finger scrolls; it must move nothing
	p.awaitValidForm()
	p.press("button", "Save")
	p.see(".notice", "is saved")

	want(
		t,
		get(t, c, "route/default/steps"),
		`"use":[{"cache":{}},{"cors":{"max_age":"5m","origins":"*"}},{"ip":{"deny":"10.0.0.1"}}]`,
	)
}

func consoleGuardStep(t *testing.T, c *harness.Caddy, p page) {
	put(t, c, "module/default/door", `{"payload": `+encoded(`export const requestModifier = () => {}`)+`}`)
	put(
		t, c, "route/default/door",
		`{"paths": ["/door"], "use": [{"guard": true, "module": "door"}, {"caddy": "respond 403"}]}`,
	)

	p.show("#/route/default/door")
	p.see(".policies summary", "door guard")
	p.run(`{
		const [module, caddy] = document.querySelectorAll(".policies > li"), when = module.querySelector("[data-at=when]");
		when.value = "method('GET')";
		when.dispatchEvent(new Event("input"));
		String(caddy.querySelector("[data-at=guard]").click());
	}`)

	p.awaitValidForm()
	p.press("button", "Save")
	p.see(".notice", "is saved")
	want(
		t,
		get(t, c, "route/default/door"),
		`"use":[{"guard":true,"module":"door","when":"method('GET')"},{"caddy":"respond 403","guard":true}]`,
	)
}

func consoleDelete(t *testing.T, c *harness.Caddy, p page) {
	put(t, c, "namespace/old", `{}`)
	put(t, c, "service/old/up", `{"urls": ["http://127.0.0.1:1"]}`)
	put(t, c, "route/old/older", `{"paths": ["/old"], "methods": ["GET"], "service": "up"}`)
	put(t, c, "service/old/next", `{"urls": ["http://127.0.0.1:2"]}`)
	put(t, c, "route/old/split",
		`{"paths": ["/split"], "split": [{"service": "up", "weight": 1}, {"service": "next", "weight": 1}]}`)
	put(t, c, "collection/old/notes", `{}`)
	put(t, c, "document/old/notes/first", `{}`)
	put(t, c, "token/older", `{"role": "read", "namespaces": ["old"], "value": "dgate_older_0123456789"}`)
	p.show("#/namespace/old")
	p.press("button", "Delete")
	p.see(".dependents", "old/older")
	p.see(".dependents", "token older")
	p.see(".dependents", "old/notes/first")
	commands := p.run(`document.querySelector("dialog .commands").textContent`)
	if strings.Index(commands, "route delete split") > strings.Index(commands, "service delete") {
		t.Errorf("the commands are in this order, want the route split before both services:\n%s", commands)
	}

	p.press("dialog button", "Delete")
	p.see(".notice", "Namespace old is deleted")
	p.see("h1", "Namespaces")
	if got := get(t, c, "namespace/old"); got != "404" {
		t.Errorf("the namespace: %s", got)
	}
}

// Deleting a namespace or a service takes along nothing that also serves another.
func consoleDeleteShared(t *testing.T, c *harness.Caddy, p page) {
	put(t, c, "namespace/staging", `{}`)
	put(t, c, "token/ci", `{"role": "read", "namespaces": ["default", "staging"], "value": "dgate_shared_0123456789"}`)
	put(t, c, "service/default/stable", `{"urls": ["http://127.0.0.1:1"]}`)
	put(t, c, "service/default/beta", `{"urls": ["http://127.0.0.1:2"]}`)
	put(t, c, "route/default/shared",
		`{"paths": ["/shared"], "split": [{"service": "stable", "weight": 100}, {"service": "beta", "weight": 0}]}`)

	for _, tt := range []struct{ name, hash, refusal string }{
		{"staging", "#/namespace/staging", "tokens still linked"},
		{"beta", "#/service/default/beta", "routes still linked"},
	} {
		p.show(tt.hash)
		p.see("h1", tt.name)
		p.press("button", "Delete")
		p.see("dialog [role=alert]", tt.refusal)
		p.press("dialog button", "Cancel")
	}
}

// The text of a key is shown once, and the server lets it through.
func consoleKey(t *testing.T, c *harness.Caddy, p page) {
	put(t, c, "consumer/default/ada", `{}`)
	put(t, c, "service/default/nowhere", `{"urls": ["`+harness.NewUpstream(t, "nowhere", harness.Dead).URL+`"]}`)
	put(
		t, c, "route/default/keys",
		`{"paths": ["/keys"], "methods": ["GET"], "service": "nowhere", "use": [{"key-auth": {}}]}`,
	)

	p.show("#/key/+")
	p.see("h1", "New key")
	p.fill("name", "laptop")
	p.fill("consumer", "ada")
	p.awaitValidForm()
	p.press("button", "Create key")
	p.see(".bearer", "dgate_laptop_")

	key := p.run(`document.querySelector(".bearer").textContent`)
	for text, status := range map[string]int{key: http.StatusBadGateway, key + "x": http.StatusUnauthorized} {
		a, err := harness.Do(t.Context(), harness.Request{
			Method: "GET", URL: c.Site + "/keys", Header: http.Header{"Authorization": {"Bearer " + text}},
		})
		if err != nil || a.Status != status {
			t.Errorf("%s: %v, want %d, %v", text, a, status, err)
		}
	}
}

// Numbers that a script would round are saved as they were.
func consoleDocument(t *testing.T, c *harness.Caddy, p page) {
	put(t, c, "collection/default/orders", `{}`)
	put(t, c, "document/default/orders/"+url.PathEscape(evil), `{"number": 12345678901234567890, "state": "new"}`)
	p.show("#/collection/default/orders")
	p.see(".documents li", evil+`{"number":12345678901234567890`)
	p.press(".head a", "Documents")
	p.press(".row", evil)
	p.see("h1", evil)
	p.see(".head", "version")
	p.run(
		`(e => { e.value = e.value.replace("new", "paid"); e.dispatchEvent(new Event("input")); return ""; })(document.querySelector("[data-at=data]"))`,
	)

	p.awaitValidForm()
	p.press("button", "Save")
	p.see(".notice", "is saved")
	want(
		t,
		get(t, c, "document/default/orders/"+url.PathEscape(evil)),
		`"data":{"number":12345678901234567890,"state":"paid"}`,
	)
}

// Of a long list only what can be seen is in the page, and search finds all.
func consoleManyRoutes(t *testing.T, c *harness.Caddy, p page) {
	var operations []string
	for i := range 2000 {
		operations = append(operations, fmt.Sprintf(
			`{"kind": "route", "put": {"name": "z%d", "paths": ["/r%[1]d"], "methods": ["GET"], "service": "up"}}`, i,
		))
	}

	put(t, c, "service/default/up", `{"urls": ["http://127.0.0.1:1"]}`)
	a, err := harness.Do(t.Context(), harness.Request{
		Method: "POST",
		URL:    c.Admin + "/dgate/api/v1/apply",
		Body:   strings.NewReader(`{"operations": [` + strings.Join(operations, ",") + `]}`),
	})
	if err != nil || a.Status != http.StatusOK {
		t.Fatalf("applying 2,000 routes = %v, %v, want status 200", a, err)
	}

	p.show("#/route")
	p.see(".head", "2,0")
	if got := p.run(`String(document.querySelectorAll(".row").length < 60)`); got != "true" {
		t.Error("the list of 2,000 routes has 60 or more rows in the page, want fewer")
	}

	p.do(chromedp.Focus(".rows"), chromedp.KeyEvent(kb.End))
	p.see(".row[aria-selected=true]", "z1999")
	p.run(`(document.body.dispatchEvent(new KeyboardEvent("keydown", { key: "/", bubbles: true })), "")`)
	p.see("dialog .row", "Routes")
	p.do(chromedp.SendKeys("dialog input", "/r1234"))
	p.see("dialog .row[aria-selected=true]", "z1234")
	p.do(chromedp.KeyEvent(kb.Enter))
	p.see("h1", "z1234")
	p.see("[aria-label=Access]", "Public")
	p.press(".card a", "Service up")
	p.see("[aria-label=Routes] .card-head", "2,0")
	p.await(`document.querySelectorAll(".row").length < 20`)
	p.press("button", "Delete")
	p.see(".dependents", "default/z1999")
}

func consoleToken(_ *testing.T, _ *harness.Caddy, p page) {
	p.act("dialog", "requires a token", `e.close(), true`) // as Escape does
	p.press(".logged-out button", "Log in")

	p.do(chromedp.SendKeys("#token", "wrong"+kb.Enter))
	p.see("dialog", "does not accept that token")
	p.do(chromedp.SendKeys("#token", "abc"+kb.Enter))
	p.see("h1", "Overview")
	p.show("#/cluster")
	p.see("td", "leader")
	p.run(`((globalThis.focused = document.getElementById("nodes")).focus(), "")`)
	p.await(`!focused.isConnected && document.activeElement.id === "nodes"`) // a refresh keeps the focus
}

// A writer of one namespace is offered no change that needs access to all.
func consoleLimitedWriter(t *testing.T, c *harness.Caddy, p page) {
	const token = "dgate_writer_0123456789"
	put(t, c, "namespace/team", `{}`)
	put(t, c, "token/writer", `{"role": "write", "namespaces": ["team"], "value": "`+token+`"}`)
	put(t, c, "domain/team/site", `{"patterns": ["team.test"]}`)
	put(t, c, "consumer/team/partner", `{}`)
	p.do(chromedp.SendKeys("#token", token+kb.Enter))

	for _, tt := range []struct {
		name, hash string
		mayChange  bool
	}{
		{"partner", "#/consumer/team/partner", true},
		{"site", "#/domain/team/site", false},
		{"team", "#/namespace/team", false},
	} {
		p.show(tt.hash)
		p.see("h1", tt.name)
		p.await(`!!document.querySelector("main .form")`) // the buttons come with it, after the heading

		buttons := p.run(`[...document.querySelectorAll("main button")].filter((b) => b.checkVisibility())
			.map((b) => b.textContent).join()`)
		if strings.Contains(buttons, "Save") != tt.mayChange || strings.Contains(buttons, "Delete") != tt.mayChange {
			t.Errorf("%s has the buttons %s; want Save and Delete: %t", tt.hash, buttons, tt.mayChange)
		}
	}
}

// Who may only read is offered nothing else.
func consoleReader(t *testing.T, c *harness.Caddy, p page) {
	const token = "dgate_reader_0123456789"
	put(t, c, "token/reader", `{"role": "read", "value": "`+token+`"}`)
	put(t, c, "service/default/read", `{"urls": ["http://127.0.0.1:1"]}`)
	p.do(chromedp.SendKeys("#token", token+kb.Enter))
	p.see(".who", "read-only access")
	p.see("nav a", "Keys")
	got := p.run(`[...document.querySelectorAll("nav a")].map((a) => a.textContent).join()`)
	if strings.Contains(got, "Tokens") {
		t.Errorf("a reader is led to %s", got)
	}

	p.show("#/service/default/read")
	p.see(".locked", "URLs")
	if got := p.run(
		`[...document.querySelectorAll("main button")].filter((b) => b.checkVisibility()).map((b) => b.textContent).join()`,
	); got != "Copy" {
		t.Errorf("there are the buttons %s", got)
	}
}
