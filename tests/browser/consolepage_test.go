package browser

import (
	"context"
	"net/url"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	cdppage "github.com/chromedp/cdproto/page"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/dgate-io/caddy-dgate/tests/harness"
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

// page is the console in a tab.
type page struct{ tab }

// openConsole opens the console of a site in a new tab. The test fails if the page does something that its policy
// forbids, asks another host, or throws.
func openConsole(t *testing.T, browser tab, site string) page {
	t.Helper()
	host := strings.TrimPrefix(site, "http://")
	b := newTab(t, browser.ctx, chromedp.WithListener(func(event any) {
		switch e := event.(type) {
		case *log.EventEntryAdded:
			if e.Entry.Source == log.EntrySourceSecurity || strings.Contains(e.Entry.Text, "Content Security Policy") {
				t.Errorf("the browser says: %s", e.Entry.Text)
			}
		case *runtime.EventExceptionThrown:
			t.Errorf("the page throws: %s", e.ExceptionDetails.Exception.Description)
		case *network.EventRequestWillBeSent:
			if u, err := url.Parse(e.Request.URL); err != nil || u.Scheme != "data" && u.Host != host {
				t.Errorf("the page asks for %s", e.Request.URL)
			}
		}
	}))
	b.open(site + "/dgate/")
	return page{b}
}

// holdTail loads the page again, which watches requests only when watch is called.
func (p page) holdTail(site string) (watch func()) {
	p.t.Helper()
	p.do(func(ctx context.Context, target *chromedp.Target) (none chromedp.Void, err error) {
		_, err = cdp.Call(
			ctx, target, cdppage.AddScriptToEvaluateOnNewDocument,
			cdppage.AddScriptToEvaluateOnNewDocumentParams{Source: `{
			const send = fetch, held = new Promise((go) => (globalThis.watchRequests = go));
			globalThis.fetch = async (url, options) => {
				if (url.pathname.endsWith("/tail")) await held;
				return send(url, options);
			};
		}`},
		)
		return none, err
	})
	p.open(site + "/dgate/")
	p.show("#/live")
	return func() { p.run(`(watchRequests(), "")`) }
}

// do runs actions of a person.
func (p page) do(actions ...chromedp.Action[chromedp.Void]) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, harness.Patience)
	defer cancel()
	if err := chromedp.Do(ctx, actions...); err != nil {
		p.t.Fatal(err)
	}
}

// await waits until an expression of the page is true.
func (p page) await(expression string) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, harness.Patience)
	defer cancel()
	if _, err := chromedp.Run(ctx, chromedp.Poll[bool](
		expression, chromedp.WithPollingMutation(), chromedp.WithPollingTimeout(0),
	)); err != nil {
		p.t.Fatalf("%s: %v\n%s", expression, err, p.run(`document.body.innerText`))
	}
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
	found := `[...document.querySelectorAll(` + quoted(selector) + `)].find((e) => e.textContent.includes(` +
		quoted(text) + `))`
	p.await(`((e) => !!e && !e.disabled)(` + found + `)`) // a disabled button ignores the click
	p.run(`(` + found + `.click(), "")`)
}

// checked waits until the server has found nothing wrong with what a form says now.
func (p page) checked() {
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
	p.do(chromedp.Focus(`[data-at="` + field + `"]`))
	p.run(`(document.activeElement.select(), document.execCommand("insertText", false, ` + quoted(text) + `), "")`)
}

// choose selects an option of a select element.
func (p page) choose(selector, value string) {
	p.t.Helper()
	p.await(`!!document.querySelector(` + quoted(selector+` [value="`+value+`"]`) + `)`)
	p.run(
		`((e) => (e.value = ` + quoted(value) +
			`, e.dispatchEvent(new Event("change")), ""))(document.querySelector(` + quoted(selector) + `))`,
	)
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
