package browser

import (
	"net/url"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

func consoleHealthChecks(t *testing.T, c *harness.Caddy, p page) {
	put(t, c, "service/default/probed", `{"urls": ["http://127.0.0.1:1"],
		"proxy": {"flush_interval": -1, "health_checks": {"active": {"uri": "/old", "method": "HEAD", "interval": 3600000000000}}}}`)
	p.show("#/service/default/probed")
	p.await(`document.querySelector("[data-at$='active.interval']")?.value === "1h"`)
	p.replace("proxy.health_checks.active.uri", "ready")
	p.see(".field:has([data-at$='active.uri']) .bad", "must begin with one slash")
	p.replace("proxy.health_checks.active.uri", "/ready")
	p.press("summary", "Passive health checks")
	p.fill("proxy.health_checks.passive.fail_duration", "30s")
	p.fill("proxy.health_checks.passive.max_fails", "two")
	p.see(".field .bad", "Failures must be an integer")
	p.replace("proxy.health_checks.passive.max_fails", "2")
	p.awaitValidForm()
	p.texts(".preview ins", "/ready|30s|2")
	p.fill("urls[1]", "http://127.0.0.1:2/a, http://127.0.0.1:3/a")
	p.see(".preview .warn", "service probed: urls[1] is a single URL")
	p.replace("urls[1]", "http://127.0.0.1:2/a")
	p.save()
	want(
		t, get(t, c, "service/default/probed"), `"flush_interval":-1`, `"method":"HEAD"`, `"uri":"/ready"`,
		`"fail_duration":"30s"`, `"max_fails":2`,
	)
}

func consoleMethods(t *testing.T, c *harness.Caddy, p page) {
	put(t, c, "route/default/dav", `{"paths": ["/dav"], "methods": ["PROPFIND", "PUT", "GET"]}`)
	p.show("#/route/default/dav")
	p.see(".field .name", "Policies")
	p.texts(".methods :checked + span", "GET|PUT")
	p.press(".methods label", "PUT")
	p.press(".methods label", "DELETE")
	p.save()
	want(t, get(t, c, "route/default/dav"), `"methods":["PROPFIND","GET","DELETE"]`)
	p.press(".methods label", "Any")
	p.fill("paths[1]", "/a, /b")
	p.see(".preview .warn", "is a single pattern")
	p.save()
	p.see(".notice .warn", "is a single pattern")
	want(t, get(t, c, "route/default/dav"), `"methods":["*"]`)
}

// 64-bit integers keep their digits in tables, forms, diffs, commands and the history, and when they are saved.
func consoleIntegers(t *testing.T, c *harness.Caddy, p page) {
	const large, other = "9223372036854775807", "9223372036854775805"
	put(t, c, "collection/default/ids", `{}`)
	put(t, c, "document/default/ids/one", `{"data": [{"id": `+large+`}, `+large+`]}`)
	p.show("#/document/default/ids")
	p.see(".row", `[{"id":`+large+`},`+large+`]`)
	p.press(".row", "one")
	p.replace("data", `{"id": `+other+`}`)
	p.see(".preview del", large)
	p.see(".preview ins", other)
	p.save()
	want(t, get(t, c, "document/default/ids/one"), other)

	put(
		t, c, "domain/default/first",
		`{"patterns": ["first.example"], "tls": "off", "namespace": "default", "priority": `+large+`}`,
	)

	p.show("#/domain")
	p.press(".row", large)
	p.await(`document.querySelector("[data-at=priority]")?.value === "` + large + `"`)
	p.replace("priority", other)
	p.texts(".preview :is(del, ins)", large+"|"+other)
	p.press(".preview label", "Command")
	p.see(".preview-body", "priority:="+other)
	p.save()
	p.press(".head a", "History")
	p.press(".row", "changed domain")
	p.texts(".panel :is(del, ins)", large+"|"+other)
	remove(t, c, "domain/default/first") // other stories need the namespace to serve all hosts

	put(t, c, "service/default/patient", `{"urls": ["http://127.0.0.1:1"], "requestTimeout": `+large+`}`)
	p.show("#/service/default/patient")
	p.fill("urls[1]", "http://127.0.0.1:2")
	p.save()
	want(t, get(t, c, "service/default/patient"), `"requestTimeout":`+large)

	p.run(`(delete JSON.rawJSON, "")`) // as in older browsers
	p.show("#/document/default/ids/one")
	p.see(".problems", "This browser rounds 64-bit integers")
	p.texts(".beside .primary", "")
}

// The command that is shown for deleting a document deletes that one and no other.
func consoleCommands(t *testing.T, c *harness.Caddy, p page) {
	put(t, c, "collection/default/odd", `{}`)
	put(t, c, "document/default/odd/other", `{"data": 1}`)
	for _, id := range []string{"--all", "YWRhMQ==", "it's $(id) a:=b"} {
		path := "document/default/odd/" + url.PathEscape(id)
		put(t, c, path, `{"data": 1}`)
		p.show("#/" + path)
		p.see(".head:has(button) h1", id)
		p.press("button", "Delete")
		p.see("dialog pre", "dgate-cli")

		command := p.run(`document.querySelector("dialog pre").textContent`)
		p.press("dialog button", "Cancel")
		p.await(`!document.querySelector("dialog")`)
		if out, err := c.Command(t.Context(), "sh", "-c", command).CombinedOutput(); err != nil {
			t.Errorf("running %s: %v\n%s", command, err, out)
		} else if got := get(t, c, path); got != "404" {
			t.Errorf("GET %s after %s = %s, want 404; the command printed:\n%s", path, command, got, out)
		}
	}

	want(t, get(t, c, "document/default/odd/other"), `"data":1`)
}

// A route's draft survives a visit to other pages, and the creation of its service.
func consoleDrafts(t *testing.T, c *harness.Caddy, p page) {
	p.show("#/route/+")
	p.fill("name", "drafted")
	p.see(".field .bad", "Paths are required")
	p.fill("paths[0]", "/drafted")
	p.fill("service", "fresh")
	p.press("nav a", "Services")
	p.press(".drafts a", "New route")
	p.press("button", "New service")
	p.see("h1", "New service")
	p.fill("urls[0]", "http://127.0.0.1:1")
	p.await(`document.querySelector("[data-at=name]").value === "fresh"`)
	p.replace("name", "renamed")
	p.press("button", "Create service")
	p.press("button", "Create route")
	p.see("h1", "drafted")
	want(t, get(t, c, "route/default/drafted"), `"paths":["/drafted"]`, `"service":"renamed"`)
	p.texts(".drafts a", "")

	p.show("#/route/+")
	p.fill("name", "drafted")
	p.fill("paths[0]", "/again")
	p.see(".field .bad", "Name is taken by another route")
	p.press("button", "Discard")
	p.await(`document.querySelector("[data-at=name]").value === ""`)
}

// Reloading after someone else's change keeps both their change and what was typed.
func consoleConflict(t *testing.T, c *harness.Caddy, p page) {
	const theirs, mine = "export const requestHandler = () => 'theirs'", "export const requestHandler = () => 'mine'"
	putModule(t, c, p, "contested", "export const requestHandler = () => {}")
	put(t, c, "module/default/contested", `{"payload": `+encoded(theirs)+`, "tags": ["reviewed"]}`)
	p.replace("payload", mine)
	p.press(".beside button", "Reload and keep my changes")
	p.see(".beside .warn", "Someone else also changed Code")
	p.texts(".preview :is(del, ins)", theirs+"|"+mine)
	p.save()
	want(t, get(t, c, "module/default/contested"), encoded(mine), `"tags":["reviewed"]`)
	p.press(".head a", "History")
	p.press(".row", "changed module")
	p.texts(".panel :is(del, ins)", theirs+"|"+mine)

	put(t, c, "consumer/default/gone", `{"tags": ["kept"]}`)
	p.show("#/consumer/default/gone")
	p.see(".head", "version")
	remove(t, c, "consumer/default/gone")
	p.fill("plan", "gold")
	p.press(".beside button", "Reload and keep my changes")
	p.press("button", "Create consumer")
	p.see(".head", "version")
	want(t, get(t, c, "consumer/default/gone"), `"plan":"gold"`, `"tags":["kept"]`)
}

// A lost server is announced, and what was typed meanwhile can be saved when it returns.
func consoleLostServer(t *testing.T, c *harness.Caddy, p page) {
	put(t, c, "consumer/default/patient", `{}`)
	p.show("#/consumer/default/patient")
	p.do(chromedp.Focus(`[data-at="plan"]`))
	if err := c.Kill(); err != nil {
		t.Fatal(err)
	}

	p.see(".offline", "The server has not responded")
	p.fill("plan", "gold")
	p.see(".problems", "not saved yet")
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}

	p.await(`!document.querySelector(".offline").textContent`)
	p.save()
	want(t, get(t, c, "consumer/default/patient"), `"plan":"gold"`)
}

// A pasted certificate keeps its line breaks, also when another field is saved, and the domain shows its status.
func consoleCertificate(t *testing.T, c *harness.Caddy, p page) {
	cert, key := resourcetest.Certificate(t, "own.example")
	put(t, c, "namespace/own", `{}`)
	p.show("#/domain/+/own/name=own")
	p.fill("patterns[0]", "own.example")
	p.press("summary", "More")
	p.replace("cert", cert)
	p.replace("key", key)
	p.press("button", "Create domain")
	p.see("[aria-label=Certificates] .badge", "Valid, but not served")
	p.see("[aria-label=Certificates] .warn", "the certificate is not served for own.example")
	p.press("summary", "More")
	p.fill("tags[0]", "renewed")
	p.texts(".preview dt", "Tags ")
	p.save()
	want(t, get(t, c, "domain/own/own"), quoted(cert))
}

// Under "More", the label of the hidden checkbox would read like the consumer's state.
func TestConsumerFormShowsSuspended(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)
	put(t, c, "consumer/default/ada", `{}`)

	p := openConsole(t, b, c.Site)
	p.show("#/consumer/default/ada")
	p.await(`document.querySelector("[data-at=suspended]")?.checkVisibility()`)
	p.await(`!document.querySelector("[data-at=suspended]").checked`)
	p.texts(".more > summary", "More Data, Tags")
}

// A consumer without the field keeps its suspension, so the form must send false.
func TestConsumerFormLiftsSuspension(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)
	put(t, c, "consumer/default/ada", `{"suspended": true}`)

	p := openConsole(t, b, c.Site)
	p.show("#/consumer/default/ada")
	p.await(`document.querySelector("[data-at=suspended]")?.checked`)
	p.press("[data-at=suspended]", "")
	p.save()
	if got := get(t, c, "consumer/default/ada"); strings.Contains(got, `"suspended":true`) {
		t.Errorf("got %s, want a consumer that is not suspended", got)
	}
}
