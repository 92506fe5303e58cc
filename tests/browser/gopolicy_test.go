package browser

import (
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// The policy of a plugin gets a form, which shows the plugin's errors at their fields.
func TestGoPolicyForm(t *testing.T) {
	t.Parallel()
	c := harness.NewWithPlugin(t, consoleFile)
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}

	p := openConsole(t, newBrowser(t), c.Site)
	p.press("nav a", "Routes")
	p.press(".button", "New route")
	p.fill("name", "downloads")
	p.fill("paths[0]", "/files/*")
	p.press(".methods label", "GET")
	p.choose("select.add", "signed-url")
	p.see(".policies .help", "Requires a URL that is signed")
	p.see(`.field:has([data-at="signed-url.secret"]) .bad`, "Secret is required")
	p.fill("signed-url.secret", "link-key")
	p.press(".offers button", "Max lifetime")
	p.fill("signed-url.max_lifetime", "5s")
	p.see(`.field:has([data-at="signed-url.max_lifetime"]) .bad`, "Max lifetime must be at least 1m, not 5s")
	p.fill("signed-url.max_lifetime", kb.Backspace+"m")
	p.press(".offers button", "Bind IP")
	p.awaitValidForm() // the help replaces the error above the checkbox, which moves it
	p.do(chromedp.Click(`[data-at="signed-url.bind_ip"]`))
	p.awaitValidForm()
	p.press("button", "Create route")
	p.see("h1", "downloads")
	p.see(".head", "version")
	want(
		t, get(t, c, "route/default/downloads"), `"use":[{"signed-url":{`, `"secret":"link-key"`, `"max_lifetime":"5m"`,
		`"bind_ip":true`,
	)
}
