package browser

import (
	"context"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// tab is one of a browser.
type tab struct {
	t   *testing.T
	ctx context.Context
}

// anotherTab opens one more tab of the same browser.
func (b tab) anotherTab() tab {
	b.t.Helper()
	return newTab(b.t, b.ctx)
}

func newTab(t *testing.T, parent context.Context, options ...chromedp.ContextOption) tab {
	t.Helper()
	ctx, end := chromedp.NewContext(parent, options...)
	t.Cleanup(func() { // a browser that is asked to end removes its files
		defer end()
		patient, cancel := context.WithTimeout(ctx, harness.Patience)
		defer cancel()
		if err := chromedp.Cancel(patient); err != nil {
			t.Errorf("end of the browser: %v", err)
		}
	})

	if err := chromedp.Do(ctx); err != nil { // opens it
		t.Fatal(err)
	}
	return tab{t, ctx}
}

// open goes to a page and returns its text.
func (b tab) open(url string) string {
	b.t.Helper()
	return b.load(chromedp.Navigate(url))
}

// click follows a link and returns the text of the page that it leads to.
func (b tab) click(selector string) string {
	b.t.Helper()
	return b.load(chromedp.Click(selector))
}

// load waits for the page that the action leads to.
func (b tab) load(action chromedp.Action[chromedp.Void]) string {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, harness.Patience)
	defer cancel()
	if _, err := chromedp.RunResponse(ctx, action); err != nil {
		b.t.Fatal(err)
	}
	return b.run(`document.body.innerText`)
}

// run returns the text that a script of the page results in, or promises.
func (b tab) run(script string) string {
	b.t.Helper()
	text, err := b.evaluate(script)
	if err != nil {
		b.t.Fatalf("%s: %v", script, err)
	}
	return text
}

func (b tab) evaluate(script string) (string, error) {
	ctx, cancel := context.WithTimeout(b.ctx, harness.Patience)
	defer cancel()
	return chromedp.Run(ctx, chromedp.Evaluate[string](script, chromedp.EvalAwaitPromise))
}

// perform runs actions in the tab.
func (b tab) perform(actions ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, harness.Patience)
	defer cancel()
	if err := chromedp.Do(ctx, actions...); err != nil {
		b.t.Fatal(err)
	}
}

// fetch has a script of the page send a request, and returns the status and the body, or why it cannot read them.
func (b tab) fetch(url, options string) string {
	b.t.Helper()
	return b.run(`fetch("` + url + `", ` + options + `).then(async r => r.status + " " + await r.text(), String)`)
}

// put stores a resource of the namespace default.
func put(t *testing.T, c *harness.Caddy, resource, json string) {
	t.Helper()
	if err := harness.Put(c.Admin+"/dgate/api/v1/"+resource, json); err != nil {
		t.Fatalf("%s: %v", resource, err)
	}
}
