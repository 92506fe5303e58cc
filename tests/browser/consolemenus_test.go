package browser

import (
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// Typing in the policy menu adds one step, and a phone's menu shows all sections at once.
func consoleMenus(_ *testing.T, _ *harness.Caddy, p page) {
	p.show("#/route/+/default")
	p.fill("use", "key"+kb.Escape+kb.End+kb.ArrowUp+kb.ArrowDown+kb.Tab)
	p.texts(".policies summary b", "module")
	p.fill("use", "k"+kb.Enter) // one letter, because the browser starts a new search after a pause
	p.texts(".policies summary b", "module|key-auth")

	p.do(chromedp.EmulateViewport(390, 700))
	p.do(chromedp.Click(".side .menu"))
	p.await(`[...document.querySelectorAll(".side nav a")].map((a) => a.getBoundingClientRect())
		.every((box) => box.width > 0 && box.right <= innerWidth && box.bottom <= innerHeight)`)
	p.do(chromedp.Click(`.side nav a[href="#/token"]`))
	p.see("h1", "Tokens")
	p.await(`!document.querySelector(".side nav a").checkVisibility()`)
}
