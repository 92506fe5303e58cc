package browser

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// A save changes only what the user has edited, and a deletion takes only what serves nothing else.
func TestConsoleSaves(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	c := harness.Start(t, consoleFile)
	b := newBrowser(t)

	for _, story := range []struct {
		name string
		test func(t *testing.T, c *harness.Caddy, p page)
	}{
		{"steps", consoleSavesOnlyEditsOfSteps},
		{"fields", consoleSavesOnlyEditsOfFields},
		{"blocked deletions", consoleBlockedDeletions},
		{"merged steps", consoleMergesSteps},
		{"repeated conflict", consoleRepeatedConflict},
		{"typed secret", consoleHidesTypedSecret},
		{"empty header", consoleEmptyHeader},
		{"column", consoleErrorColumn},
		{"first expiry", consoleFirstExpiry},
	} {
		t.Run(story.name, func(t *testing.T) { story.test(t, c, openConsole(t, b, c.Site)) })
	}
}

func consoleBlockedDeletions(t *testing.T, c *harness.Caddy, p page) {
	const urls = `"urls": ["http://127.0.0.1:1"]`
	code := `{"payload": ` + encoded(`export const requestModifier = () => {}`) + `}`
	put(t, c, "namespace/shop", `{}`)
	put(t, c, "module/shop/sign", code)
	put(t, c, "module/shop/everywhere", code)
	put(t, c, "namespace/shop", `{"use": [{"module": "everywhere"}]}`)
	put(t, c, "service/shop/signed", `{`+urls+`, "use": [{"module": "sign"}]}`)
	for _, name := range []string{"main", "spare", "copy"} {
		put(t, c, "service/shop/"+name, `{`+urls+`}`)
	}
	put(t, c, "route/shop/chat", `{"paths": ["/chat/*"], "service": "main",
		"use": [{"llm": {"models": {"fast": [{"model": "a"}, {"model": "b", "service": "spare"}]}}}]}`)
	put(t, c, "route/shop/halves", `{"paths": ["/halves"],
		"split": [{"service": "signed", "weight": 1}, {"service": "main", "weight": 1}]}`)
	put(t, c, "route/shop/copied", `{"paths": ["/copied"], "service": "main",
		"use": [{"mirror": {"service": "copy"}}]}`)

	for _, tt := range []struct{ path, user, blocking string }{
		{"service/shop/main", "chat", "route shop/chat|route shop/copied|route shop/halves"},
		{"service/shop/spare", "chat", "route shop/chat"},
		{"service/shop/copy", "copied", "route shop/copied"},
		{"module/shop/sign", "signed", "route shop/halves"},
		{"module/shop/everywhere", "shop", "namespace shop"},
	} {
		p.openForm(tt.path)
		p.see(".user-row", tt.user)
		p.press(".head button", "Delete")
		p.texts("[aria-label='Blocking resources'] li", tt.blocking)
		p.see("dialog [role=alert]", "cannot delete")
		p.await(`document.querySelector("dialog .danger").disabled`)
		p.press("dialog button", "Cancel")
	}

	// Nothing outside the namespace needs any of them.
	p.openForm("namespace/shop")
	p.press(".head button", "Delete")
	p.press("dialog button", "Delete")
	p.see(".notice", "Namespace shop is deleted")
}

func consoleMergesSteps(t *testing.T, c *harness.Caddy, p page) {
	const path = "route/default/merged"
	store := func(steps string) { put(t, c, path, `{"paths": ["/merged"], "use": [`+steps+`]}`) }
	const deny = `{"ip":{"deny":"10.0.0.1"}}`

	store(`{"cors":{"origins":"https://a.example"}},{"cache":{"ttl":"1m"}}`)
	p.openForm(path)
	store(`{"cors":{"origins":"https://b.example"}},{"cache":{"ttl":"1m"}}`)
	p.replace("cache.ttl", "2m")
	p.press(".beside button", "Reload and keep my changes")
	p.awaitValidForm()

	p.openForm(path)
	store(deny + `,{"cors":{"origins":"https://b.example"}},{"cache":{"ttl":"1m"}}`)
	p.replace("cache.ttl", "3m")
	p.press(".beside button", "Reload and keep my changes")
	p.awaitValidForm()
	p.await(`!document.querySelector(".beside").textContent.includes("Someone else")`)
	p.save()
	want(t, get(t, c, path), deny+`,{"cors":{"origins":"https://b.example"}},{"cache":{"ttl":"3m"}}`)
}

func consoleRepeatedConflict(t *testing.T, c *harness.Caddy, p page) {
	const path = "route/default/disputed"
	put(t, c, path, `{"paths": ["/first"]}`)
	p.openForm(path)
	put(t, c, path, `{"paths": ["/theirs"]}`)
	p.replace("paths[0]", "/mine")
	p.press(".beside button", "Reload and keep my changes")
	p.awaitValidForm()
	p.see(".beside .warn", "Someone else also changed Paths")

	put(t, c, path, `{"paths": ["/theirs"], "tags": ["later"]}`)
	p.replace("paths[0]", "/still-mine")
	p.press(".beside button", "Reload and keep my changes")
	p.awaitValidForm()
	p.see(".beside .warn", "Someone else also changed Paths")

	put(t, c, path, `{"paths": ["/latest"]}`)
	p.replace("paths[0]", "/given-up")
	p.see(".problems", "has changed since you opened it")
	p.press("button", "Discard")
	p.await(`document.querySelector("[data-at='paths[0]']").value === "/latest"`)
}

func consoleHidesTypedSecret(t *testing.T, c *harness.Caddy, p page) {
	p.show("#/secret/+/default/name=typed")
	p.replace("data", "first line\nsecond line")
	p.await(`getComputedStyle(document.querySelector("[data-at=data]")).webkitTextSecurity === "disc"`)
	p.awaitValidForm()
	for _, tab := range []string{"Diff", "Resource file", "Command"} {
		p.press(".preview label", tab)
		if got := p.run(`document.querySelector(".preview-body").textContent`); strings.Contains(got, "first line") {
			t.Errorf("the tab %s shows %q, want no secret", tab, got)
		}
	}

	p.press("button", "Create secret")
	p.see(".head", "version")
	want(t, get(t, c, "secret/default/typed"), `"name":"typed"`)
}

func consoleEmptyHeader(t *testing.T, c *harness.Caddy, p page) {
	const path = "route/default/blank"
	put(t, c, path, `{"paths": ["/blank"], "use": [{"headers": {"request_set": {"X-A": "a"}}}]}`)
	p.openForm(path)
	p.replace("headers.request_set[1]", "X-Empty")
	p.save()
	want(t, get(t, c, path), `{"X-A":"a","X-Empty":""}`)
}

func consoleErrorColumn(t *testing.T, c *harness.Caddy, p page) {
	putModule(t, c, p, "accents", "export const requestHandler = () => {}")
	p.replace("payload", `const a = "é€😀" + ; // end`)
	p.see(".mistakes button", `1:20Unexpected ";"`)
	p.await(`[...CSS.highlights.get("code-mistake")].join() === ";"`)
}

func consoleFirstExpiry(t *testing.T, c *harness.Caddy, p page) {
	put(t, c, "consumer/default/ada", `{}`)
	put(t, c, "key/default/lasting", `{"consumer": "ada", "value": "dgate_lasting_0123456789"}`)
	p.openForm("key/default/lasting")
	p.replace("expiresAt", "2990-01-01T00:00:00Z")
	p.texts(".preview :is(del, ins)", "2990-01-01T00:00:00Z")
}
