package browser

import (
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// Typed work survives, and the page tells the truth about its user and its saves.
func TestConsoleKeepsWork(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	c := harness.Start(t, consoleFile)
	b := newBrowser(t)

	for _, story := range []struct {
		name string
		site string
		test func(t *testing.T, c *harness.Caddy, p page)
	}{
		{"reload", c.Site, workReload},
		{"credentials", c.Site, workCredentials},
		{"saved credentials", c.Site, workSavedCredentials},
		{"half-typed JSON", c.Site, workHalfTypedJSON},
		{"slips", c.Site, workSlips},
		{"lost response", c.Site, workLostResponse},
		{"notices", c.Site, workNotices},
		{"logins", "http://" + c.Raft, workLogins},
		{"rehearsal", c.Site, workRehearsal},
	} {
		t.Run(story.name, func(t *testing.T) {
			p := openConsole(t, b, story.site)
			p.addScript(agreeToLeave)
			p.reload()
			story.test(t, c, p)
		})
	}
}

// agreeToLeave stands for a user who confirms the browser's questions.
const agreeToLeave = `addEventListener("beforeunload", (e) => e.stopImmediatePropagation());
	globalThis.confirm = () => true;`

func (p page) reload() {
	p.t.Helper()
	p.load(chromedp.Reload())
}

// holds waits until a field of a form has a value.
func (p page) holds(field, value string) {
	p.t.Helper()
	p.await(`document.querySelector('[data-at="` + field + `"]').value === ` + quoted(value))
}

// interceptSave has a function handle the next save. Its argument sends the request.
func (p page) interceptSave(handler string) {
	p.t.Helper()
	p.run(`{
		const send = fetch;
		globalThis.fetch = (url, options) => {
			if (!String(url).endsWith("/apply")) return send(url, options);
			globalThis.fetch = send;
			return (` + handler + `)(() => send(url, options));
		};
		"";
	}`)
}

// notStored checks that the browser's storage has none of some texts, not even in encoded code.
func (p page) notStored(texts ...string) {
	p.t.Helper()
	stored := p.run(`{
		const all = JSON.stringify([{...sessionStorage}, {...localStorage}, document.cookie, history.state]);
		all + all.match(/[\w+/]{16,}/g)?.map((word) => { try { return atob(word) } catch { return "" } });
	}`)
	for _, text := range texts {
		if strings.Contains(stored, text) {
			p.t.Errorf("the storage has %q, want it left out:\n%s", text, stored)
		}
	}
}

func workReload(t *testing.T, c *harness.Caddy, p page) {
	const code = "// Basic authentication\nconst key = 'rates', token = `Bearer ${key}`;\n" +
		"export const requestHandler = () => new Response(token)"
	put(t, c, "consumer/default/moved", `{}`)
	putModule(t, c, p, "kept", "export const requestHandler = () => {}")
	p.replace("payload", code)
	p.show("#/consumer/default/moved")
	p.replace("plan", "mine")
	p.show("#/route/+")
	p.replace("name", "half")
	p.choose("select.add", "key-auth")
	put(t, c, "consumer/default/moved", `{"plan": "theirs"}`)

	p.reload()
	p.holds("name", "half")
	p.see(".policies b", "key-auth")
	p.reload()
	p.press(".drafts a", "moved")
	p.press(".beside button", "Reload and keep my changes")
	p.see(".beside .warn", "Someone else also changed Plan")
	p.press(".drafts a", "kept")
	p.holds("payload", code)
	p.save()
	want(t, get(t, c, "module/default/kept"), encoded(code))
	p.show("#/history")
	p.reload()
	p.texts(".drafts a", "New route|moved")
}

func workCredentials(t *testing.T, c *harness.Caddy, p page) {
	put(t, c, "route/default/signed", `{"paths": ["/signed"], "use": [{"caddy": "respond 200"}]}`)
	p.show("#/route/default/signed")
	p.press(".policies summary", "caddy")
	p.replace("caddy", "request_header X-Api-Key in-a-step")
	p.show("#/service/+")
	p.replace("urls[0]", "http://ada:in-a-url@127.0.0.1:1")
	p.show("#/consumer/+")
	p.press("summary", "More")
	p.replace("data", `{"password": "in-data"}`)
	p.show("#/key/+")
	p.press("summary", "More")
	p.replace("value", "in-a-key-0123456789")
	p.show("#/module/+")
	p.replace("name", "typed")
	const work = "; export const requestHandler = () => {}"
	p.replace("payload", `const password = "in-code", SHOP_KEY = "in-a-constant"`+work)
	p.show("#/secret/+")
	p.replace("name", "stripe")
	p.replace("data", "in-a-secret")

	p.reload()
	p.holds("name", "stripe")
	p.holds("data", "")
	p.see(".beside .warn", "may be a credential")
	p.notStored("in-a-step", "in-a-url", "in-data", "in-a-key", "in-code", "in-a-constant", "in-a-secret")
	p.show("#/module/+")
	p.holds("payload", `const password = "**redacted**", SHOP_KEY = "**redacted**"`+work)
	p.see(".beside .warn", "Check Code")

	// The placeholder must not go live.
	p.see(".problems", "Replace each **redacted** in Code")
	p.replace("payload", `const password = "again"`+work)
	p.awaitValidForm()
}

// What only looks like a credential, or is saved already, costs no edit and is not damaged.
func workSavedCredentials(t *testing.T, c *harness.Caddy, p page) {
	const code = `const hidden = ["authorization", "cookie"], token = "sk-saved-in-code";
		export const requestHandler = () => new Response("Bearer token required")`
	steps := func(ttl string) string {
		return `[{"headers":{"request_set":{"X-Api-Key":"saved-in-a-step"}}},{"cache":{"ttl":"` + ttl + `"}}]`
	}

	put(t, c, "route/default/supplier", `{"paths": ["/supplier"], "use": `+steps("1m")+`}`)
	putModule(t, c, p, "partner", code)
	p.replace("payload", code+" // edited")
	p.openForm("route/default/supplier")
	p.replace("cache.ttl", "2m")

	p.reload()
	p.holds("cache.ttl", "2m")
	p.notStored("saved-in-code", "saved-in-a-step")
	p.await(`!document.querySelector(".change > .warn")`)
	p.save()
	want(t, get(t, c, "route/default/supplier"), steps("2m"))

	p.show("#/module/default/partner")
	p.holds("payload", code+" // edited")
	p.save()
	want(t, get(t, c, "module/default/partner"), encoded(code+" // edited"))

	// Someone else changes the step with the credential meanwhile.
	renamed := strings.NewReplacer("X-Api-Key", "X-Token").Replace
	p.openForm("route/default/supplier")
	p.replace("cache.ttl", "3m")
	put(t, c, "route/default/supplier", `{"paths": ["/supplier"], "use": `+renamed(steps("2m"))+`}`)
	p.reload()
	p.press(".beside button", "Reload and keep my changes")
	p.awaitValidForm()
	p.save()
	want(t, get(t, c, "route/default/supplier"), renamed(steps("3m")))
}

func workHalfTypedJSON(t *testing.T, c *harness.Caddy, p page) {
	const half = `{"type": "object", "required": ["na`
	put(t, c, "collection/default/orders", `{}`)
	put(t, c, "route/default/checked", `{"paths": ["/checked"],
		"use": [{"validate": {"body": {"type": "object"}}}, {"cache": {"ttl": "1m"}}]}`)

	p.openForm("collection/default/orders")
	p.replace("schema", half)
	p.show("#/document/+/default/orders")
	p.replace("data", `{"password": "half-typed`)
	p.openForm("route/default/checked")
	p.replace("cache.ttl", "2m")
	p.replace("validate.body", half)
	put(t, c, "collection/default/orders", `{"schema": {"type": "array"}}`)

	p.reload()
	p.reload()
	p.holds("validate.body", half)
	p.holds("cache.ttl", "2m")
	p.notStored("half-typed")

	p.press(".drafts a", "orders")
	p.holds("schema", half)
	p.replace("schema", half+`me"]}`)
	p.see(".problems", "has changed since you opened it")
}

func workSlips(t *testing.T, c *harness.Caddy, p page) {
	code := "export const requestHandler = () => {}" + strings.Repeat("\n", 150) + "// "
	p.show("#/module/+")
	p.replace("name", "slow")
	p.replace("payload", code)
	p.awaitValidForm()
	p.press("button", "Discard")
	p.holds("name", "")
	p.press("button", "Undo discard")
	p.holds("payload", code)

	p.interceptSave(`(send) => new Promise((go) => (globalThis.release = go)).then(send)`)
	p.press("button", "Create module")
	p.do(chromedp.Focus(".source-text"), chromedp.KeyEvent("a"))
	p.run(`(release(), "")`)
	p.see(".head", "version")
	p.await(`location.hash === "#/module/default/slow" && document.title.startsWith("slow")`)
	p.do(chromedp.KeyEvent("b"))
	p.holds("payload", code+"ab")

	p.run(`(globalThis.old = document.querySelector(".code"), globalThis.scrolled = old.scrollTop, "")`)
	p.do(chromedp.KeyEvent(kb.ArrowLeft), chromedp.KeyEvent("s", chromedp.KeyModifiers(chromedp.ModifierCtrl)))
	p.await(`!old.isConnected && scrolled > 0 && document.querySelector(".code").scrollTop === scrolled`)
	p.do(chromedp.KeyEvent("c"))
	p.holds("payload", code+"acb")
	want(t, get(t, c, "module/default/slow"), encoded(code+"ab"))
}

func workLostResponse(t *testing.T, c *harness.Caddy, p page) {
	put(t, c, "consumer/default/lost", `{}`)
	p.show("#/key/+/default/consumer=lost")
	p.replace("name", "lost")
	p.interceptSave(`async (send) => { await send(); throw new TypeError("Failed to fetch") }`)
	p.press("button", "Create key")
	p.see(".problems", "not known yet")
	p.see(".bearer", "dgate_lost_")
	p.press("dialog button", "Done")
	p.see(".head", "version")

	p.show("#/consumer/default/lost")
	p.replace("plan", "gold")
	p.interceptSave(`async () => Response.json({error: "the disk is full"}, {status: 503})`)
	p.press("button", "Save")
	p.awaitValidForm()
	p.see(".problems", "the disk is full")
	p.see(".problems", "not saved yet")
	p.save()
	want(t, get(t, c, "consumer/default/lost"), `"plan":"gold"`)

	p.press("button", "Delete")
	p.see("dialog .commands", "lost")
	p.interceptSave(`async (send) => { await send(); throw new TypeError("Failed to fetch") }`)
	p.press("dialog button", "Delete")
	p.see(".notice", "Consumer lost is deleted")
}

func workNotices(t *testing.T, c *harness.Caddy, p page) {
	put(t, c, "route/default/warned", `{"paths": ["/warned"], "use": [{"caddy": "respond 200"}]}`)
	p.show("#/route/default/warned")
	for _, path := range []string{"/a, /b", "/a, /c", "/a, /d"} {
		p.replace("paths[0]", path)
		p.save()
	}

	p.see(".notice .warn", "/a, /d")
	p.await(`document.querySelectorAll(".notice").length === 1`)
	p.await(`document.querySelector(".notice").getBoundingClientRect().top >=
		document.querySelector("main").getBoundingClientRect().bottom`)
}

func workLogins(t *testing.T, c *harness.Caddy, p page) {
	issue := func(name, role, version string) string {
		token := "dgate_" + name + "_0123456789" + version
		put(t, c, "token/"+name, `{"role": "`+role+`", "value": "`+token+`"}`)
		return token + kb.Enter
	}

	put(t, c, "consumer/default/shared", `{}`)
	p.do(chromedp.SendKeys("#token", "“abc”"+kb.Enter))
	p.see("dialog .bad", "cannot contain the character “")
	p.do(chromedp.SendKeys("#token", issue("portal", "keys", "a")))
	p.see("dialog .bad", "keys")
	p.notStored("abc", "dgate_portal")
	p.do(chromedp.SendKeys("#token", issue("ada", "write", "a")))
	p.show("#/consumer/default/shared")
	p.see(".head", "version")

	// The same user continues, and can reach the form meanwhile.
	renewed := issue("ada", "write", "b")
	p.replace("plan", "first")
	p.press("dialog button", "Close")
	p.replace("plan", "of-ada")
	p.press(".logged-out button", "Log in")
	p.do(chromedp.SendKeys("#token", renewed))
	p.awaitValidForm()
	p.holds("plan", "of-ada")

	// Another user gets neither the name, the rights nor the drafts of the first.
	remove(t, c, "token/ada")
	p.replace("plan", "of-ada-still")
	p.see("dialog", "requires a token")
	p.load(chromedp.SendKeys("#token", issue("bob", "read", "a")))
	p.see(".who", "bobread-only access")
	p.holds("plan", "")

	p.load(chromedp.Click(".who button"))
	p.see("dialog", "requires a token")
	p.notStored("of-ada", "dgate_bob")
}

func workRehearsal(t *testing.T, c *harness.Caddy, p page) {
	putModule(t, c, p, "tried", `export const requestHandler = () => new Response("old")`)
	p.replace("payload", `export const requestHandler = () => new Response("new")`)
	p.press("button", "Rehearse")
	p.see(".subject", "Rehearsal of module")

	p.reload()
	p.press("a", "Continue editing")
	p.press("button", "Canary")
	p.act("dialog form", "", `e.canary.value = "100, 50", true`)
	p.press("dialog button", "Start canary")
	p.see("dialog [role=alert]", "ascending order")
	want(t, p.fetch("/dgate/candidates", "{}"), `"mode":"rehearsal"`, `"state":"running"`)

	p.act("dialog form", "", `e.canary.value = "50, 100", true`)
	p.press("dialog button", "Start canary")
	p.see(".subject", "Canary of module")
}
