package browser

import (
	"context"
	_ "embed"
	"net/url"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	cdppage "github.com/chromedp/cdproto/page"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
)

// consoleFile serves requests and the console, and the console once more where it wants a token.
const consoleFile = `{
	admin {$ADMIN_ADDR}
	default_bind 127.0.0.1
	http_port {$HTTP_PORT}
	https_port {$HTTPS_PORT}
	dgate
}

http://:{$SITE_PORT} {
	dgate_admin
	dgate
}

http://{$RAFT_ADDR} {
	dgate_admin {
		token abc
	}
}
`

// stepsScript defines the object "steps" in each page.
//
//go:embed testdata/steps.js
var stepsScript string

// page is the console in a tab. Each of its steps first waits until the previous view or dialog has gone, and ends the
// test if that has already failed.
type page struct{ tab }

// openConsole opens the console of a site in a new tab. The test fails if the page does something that its policy
// forbids, asks another host, or throws.
func openConsole(t *testing.T, browser tab, site string) page {
	t.Helper()
	host := strings.TrimPrefix(site, "http://")
	healthy, interrupt := context.WithCancel(t.Context())
	fail := func(format string, args ...any) {
		t.Errorf(format, args...)
		interrupt()
	}

	p := page{newTab(t, browser.ctx, chromedp.WithListener(func(event any) {
		switch e := event.(type) {
		case *log.EventEntryAdded:
			if e.Entry.Source == log.EntrySourceSecurity || strings.Contains(e.Entry.Text, "Content Security Policy") {
				fail("the browser says: %s", e.Entry.Text)
			}
		case *runtime.EventExceptionThrown:
			fail("the page throws: %s", e.ExceptionDetails.Exception.Description)
		case *network.EventRequestWillBeSent:
			if u, err := url.Parse(e.Request.URL); err != nil || (u.Scheme != "data" && u.Host != host) {
				fail("the page asks for %s", e.Request.URL)
			}
		}
	}))}

	// What a step waits for may never happen after such a failure.
	ctx, cancel := context.WithCancel(p.ctx)
	context.AfterFunc(healthy, cancel)
	p.ctx = ctx
	p.addScript(stepsScript)
	p.open(site + "/dgate/")
	return p
}

// addScript has a script run before those of each page that is loaded from now on.
func (p page) addScript(source string) {
	p.t.Helper()
	p.perform(func(ctx context.Context, target *chromedp.Target) (none chromedp.Void, err error) {
		_, err = cdp.Call(
			ctx, target, cdppage.AddScriptToEvaluateOnNewDocument,
			cdppage.AddScriptToEvaluateOnNewDocumentParams{Source: source},
		)
		return none, err
	})
}

// holdTail loads the page again, which watches requests only when watch is called.
func (p page) holdTail(site string) (watch func()) {
	p.t.Helper()
	p.addScript(`{
		const send = fetch, held = new Promise((go) => (globalThis.watchRequests = go));
		globalThis.fetch = async (url, options) => {
			if (url.pathname.endsWith("/tail")) await held;
			return send(url, options);
		};
	}`)
	p.open(site + "/dgate/")
	p.show("#/live")
	return func() { p.run(`(watchRequests(), "")`) }
}

// step waits for the promise of a call to the object "steps". If it fails, it shows the page.
func (p page) step(call string) {
	p.t.Helper()
	if p.t.Failed() {
		p.t.FailNow()
	}
	if _, err := p.evaluate("steps." + call); err != nil {
		shown, _ := p.evaluate(`steps.obstacle + "\n" + document.body.innerText`)
		p.t.Fatalf("%s: %v\n%s", call, err, shown)
	}
}

// await waits until an expression of the page is true.
func (p page) await(expression string) {
	p.t.Helper()
	p.step(`wait(() => (` + expression + `))`)
}

// act waits for an enabled element that has a text and is not behind a dialog. It evaluates an expression with that
// element as e, and tries again if the result is false.
func (p page) act(selector, text, expression string) {
	p.t.Helper()
	p.step(`act(` + quoted(selector) + `, ` + quoted(text) + `, (e) => (` + expression + `))`)
}

// run returns the text that a script of the page results in, or promises.
func (p page) run(script string) string {
	p.t.Helper()
	p.await("true")
	return p.tab.run(script)
}

// do runs actions of a person. A mouse action measures its element first and sends the events later, so it misses if
// the page moves in between. After an edit of a form, call checked before such an action.
func (p page) do(actions ...chromedp.Action[chromedp.Void]) {
	p.t.Helper()
	p.await("true")
	p.perform(actions...)
}

// see waits until a part of the page has a text.
func (p page) see(selector, text string) {
	p.t.Helper()
	p.await(
		`[...document.querySelectorAll(` + quoted(selector) + `)].some((e) => e.textContent.includes(` + quoted(text) +
			`))`,
	)
}

// show goes to a view.
func (p page) show(hash string) {
	p.t.Helper()
	p.run(`(location.hash = ` + quoted(hash) + `)`)
}

// press clicks on what has a text: a button, a row, or one of a choice.
func (p page) press(selector, text string) {
	p.t.Helper()
	p.act(selector, text, `e.click(), true`)
}

// awaitValidForm waits until the server has found nothing wrong with what a form says now.
func (p page) awaitValidForm() {
	p.t.Helper()
	p.await(`!document.querySelector(".beside .primary").disabled`)
}

// fill types into a field of a form.
func (p page) fill(field, text string) {
	p.t.Helper()
	p.do(chromedp.SendKeys(`[data-at="`+field+`"]`, text))
}

// replace types over what a field holds.
func (p page) replace(field, text string) {
	p.t.Helper()
	p.act(
		`[data-at="`+field+`"]`,
		"",
		`e.focus(), document.activeElement === e && (e.select(), document.execCommand("insertText", false, `+
			quoted(text)+`), true)`,
	)
}

// choose selects an option of a select element.
func (p page) choose(selector, value string) {
	p.t.Helper()
	p.act(selector, "", `[...e.options].some((o) => o.value === `+quoted(value)+`) &&
		(e.value = `+quoted(value)+`, e.dispatchEvent(new Event("change")), true)`)
}

// texts waits until the matching elements have exactly these texts, separated by |.
func (p page) texts(selector, joined string) {
	p.t.Helper()
	p.await(
		`[...document.querySelectorAll(` + quoted(selector) + `)].map((e) => e.textContent).join("|") === ` +
			quoted(joined),
	)
}

// save presses Save, and waits for the form of the new version.
func (p page) save() {
	p.t.Helper()
	p.run(`(globalThis.savedForm = document.querySelector(".form"), "")`)
	p.press(".beside .primary", "Save")
	p.await(`!savedForm.isConnected`)
}
