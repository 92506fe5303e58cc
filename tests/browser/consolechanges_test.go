package browser

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func consoleHistory(t *testing.T, c *harness.Caddy, p page) {
	for range 101 { // more than a page
		put(t, c, "service/default/past", `{"urls": ["http://127.0.0.1:1"]}`)
		put(t, c, "service/default/past", `{"urls": ["http://127.0.0.1:2"]}`)
	}

	p.run(`{
		const send = fetch;
		globalThis.held = [];
		globalThis.fetch = async (url, options) => {
			if (String(url).includes("before=")) await new Promise((go) => held.push(go));
			return send(url, options);
		};
		"";
	}`)

	p.show("#/service/default/past")
	p.press(".head a", "History")
	p.press(".row", "changed service default/past")
	p.see(".panel del", "http://127.0.0.1:1")
	p.see(".panel ins", "http://127.0.0.1:2")
	p.press(".panel button", "Revert …")
	p.see(".panel .primary", "Revert")
	p.await(`document.activeElement.matches(".revert")`)

	p.run(`(async () => {
		document.querySelector(".rows").scrollTop = 1e6;
		while (!held.length) await new Promise(requestAnimationFrame);
		return "";
	})()`)

	p.press(".panel .primary", "Revert")
	p.see(".notice", "was reverted")
	p.run(`(held.forEach((go) => go()), "")`) // older changes arrive after the list was begun again
	undone := p.run(`document.querySelector(".panel").dataset.shows`)
	p.see(".row", "reverted "+undone)
	p.see(".row span:first-child", undone)
	want(t, get(t, c, "service/default/past"), `"urls":["http://127.0.0.1:1"]`)

	put(t, c, "secret/default/past", `{"data": "one", "tags": ["old"]}`)
	put(t, c, "secret/default/past", `{"data": "two"}`)
	p.show("#/secret/default/past")
	p.press(".head a", "History")
	p.press(".row", "changed secret default/past")
	p.press(".panel button", "Revert …")
	p.press(".panel button", "Restore credentials")
	p.press(".panel .primary", "Revert")
	p.see(".row", "reverted")
	want(t, get(t, c, "secret/default/past"), `"old"`)

	put(t, c, "collection/default/past", `{}`)
	put(t, c, "document/default/past/first", `{}`)
	p.show("#/collection/default/past")
	p.press(".head a", "History")
	p.press(".row", "created collection default/past")
	p.press(".panel button", "Revert …")
	p.see(".panel [role=alert]", "collection default/past stays")
}

func consoleCandidate(t *testing.T, c *harness.Caddy, p page) {
	put(t, c, "service/default/one", `{"urls": ["`+harness.NewUpstream(t, "one", harness.Dead).URL+`"]}`)
	put(t, c, "route/default/tried", `{"paths": ["/tried"], "methods": ["GET"], "service": "one"}`)
	p.show("#/route/default/tried")
	p.see("h1", "tried")
	p.fill("paths[1]", "/also")
	p.awaitValidForm()
	p.press("button", "Rehearse")
	p.see(".verdict", "would get a different response")
	p.see(".subject", "Rehearsal of route default/tried")
	if _, err := harness.Get(c.Site + "/also"); err != nil {
		t.Fatal(err)
	}

	p.see(".findings", "/also")
	p.press("button", "Promote")
	p.press("dialog button", "Promote")
	p.see(".empty", "No active candidate")
	want(t, get(t, c, "route/default/tried"), `"/also"`)
}

func consoleExposure(t *testing.T, c *harness.Caddy, p page) {
	const warning = "GET /exposed/admin no longer requires key-auth"
	put(t, c, "route/default/wide", `{"paths": ["/exposed/*"], "methods": ["GET"]}`)
	put(t, c, "route/default/guarded", `{"paths": ["/exposed/admin"], "methods": ["GET"], "use": [{"key-auth": {}}]}`)
	p.show("#/route/default/guarded")
	p.see("h1", "guarded")
	p.fill("paths[0]", "/exposed/other")
	p.see(".preview .warn", warning)
	p.see(`.preview .warn a[href$="findings.md#guard-removed"]`, "guard-removed")
	p.fill("paths[0]", "/exposed/admin")
	p.press("button", "Delete")
	p.see("dialog .warn", warning)
	p.press("dialog button", "Delete")
	p.see(".notice .warn", warning)
}
