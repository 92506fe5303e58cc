package browser

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

func TestConsoleSaysWhatIsTrue(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)

	for _, name := range []string{"blue", "green"} {
		put(t, c, "service/default/"+name, `{"urls": ["http://127.0.0.1:1"]}`)
	}
	put(t, c, "route/default/checkout", `{"paths": ["/checkout"], "methods": ["GET"],
		"split": [{"service": "blue", "weight": 1}, {"service": "green", "weight": 1}]}`)

	for _, story := range []struct {
		name string
		test func(*testing.T, *harness.Caddy, page)
	}{
		{"running canary", pageShowsItsCanary},
		{"double clicks", doubleClicksSendOneRequest},
		{"history", historyFollowsChanges},
		{"list filter", listKeepsItsFilter},
		{"live filter", liveKeepsItsFilters},
		{"missing node", pagesFollowMissingNode},
		{"search and import", routesAreFoundAndImported},
		{"many documents", listReachesAllDocuments},
	} {
		t.Run(story.name, func(t *testing.T) { story.test(t, c, openConsole(t, b, c.Site)) })
	}
}

// callAdmin sends a request to a path below /dgate, which must succeed.
func callAdmin(t *testing.T, c *harness.Caddy, method, path, body string) {
	t.Helper()
	got, err := harness.Do(t.Context(), harness.Request{
		Method: method, URL: c.Admin + "/dgate/" + path, Body: strings.NewReader(body),
	})
	if err != nil || got.Status/100 != 2 {
		t.Fatalf("%s %s = %v, %v, want status 2xx", method, path, got, err)
	}
}

func pageShowsItsCanary(t *testing.T, c *harness.Caddy, p page) {
	put(t, c, "service/default/alone", `{"urls": ["http://127.0.0.1:1"]}`)

	// The form that creates the route becomes its page.
	p.show("#/route/+/default/name=tried/service=alone")
	p.replace("paths[0]", "/tried")
	p.press("button", "Create route")
	p.see(".head", "version")
	p.fill("paths[1]", "/canary")
	p.press("button", "Canary")
	p.act("dialog form", "", `e.maxErrors.value = "many", true`)
	p.press("dialog button", "Start canary")
	p.see("dialog [role=alert]", "“Allowed rise of server errors” must be a percentage")
	p.await(`document.activeElement.matches("[name=maxErrors][aria-invalid]")`)
	p.act("dialog form", "", `e.maxErrors.value = "1", true`)
	p.press("dialog button", "Start canary")

	p.press("a", "Continue editing")
	p.press("button", "Discard")
	p.see(".running-canary", "It serves 5 % of traffic, and is promoted automatically")

	// The canary does not change this service, so there is no question.
	p.show("#/service/default/blue")
	p.replace("urls[0]", "http://127.0.0.1:2")
	p.save()

	// The deletion of the route with its service would end it, and so would a revert.
	decline := func() {
		p.t.Helper()
		p.see("dialog", "is changing route default/tried")
		p.press("dialog:has(.evidence) button", "Cancel")
	}

	p.show("#/service/default/alone")
	p.see("h1", "alone")
	p.press(".head button", "Delete")
	p.press("dialog .danger", "Delete")
	decline()
	p.press("dialog button", "Cancel")

	p.show("#/history/route/default/tried")
	p.press(".row", "created route")
	p.press(".panel button", "Revert …")
	p.press(".panel .primary", "Revert")
	decline()

	p.show("#/route/default/tried")
	p.fill("paths[1]", "/saved")
	p.press(".beside .primary", "Save")
	p.see("dialog", "End the running canary?")
	p.press("dialog button", "Cancel")
	p.awaitValidForm()
	if got := get(t, c, "route/default/tried"); strings.Contains(got, "/saved") {
		t.Errorf("after Cancel, the route is %s; want it unchanged", got)
	}

	p.press(".beside .primary", "Save")
	p.press("dialog button", "Save anyway")
	p.see(".notice", "is saved")
	p.await(`!document.querySelector(".running-canary p")`)
	want(t, get(t, c, "route/default/tried"), "/saved")

	p.show("#/candidate")
	p.press("button", "Dismiss")
	p.see(".empty", "No active candidate")
}

func doubleClicksSendOneRequest(t *testing.T, c *harness.Caddy, p page) {
	p.run(`{
		const send = fetch;
		globalThis.writes = [];
		globalThis.fetch = (url, options) => {
			const isWrite = ["PUT", "POST", "DELETE"].includes(options.method) && !url.search.includes("dryRun");
			if (isWrite) writes.push(url.pathname.split("/").at(-1));
			return send(url, options);
		};
		"";
	}`)
	clickTwice := func(selector, text string) { p.act(selector, text, `[1, 2].map(() => e.click())`) }

	put(t, c, "route/default/twice", `{"paths": ["/twice"], "methods": ["GET"], "service": "blue"}`)
	p.show("#/route/default/twice")
	p.fill("paths[1]", "/again")
	clickTwice("button", "Rehearse")
	// This second click of a double click comes when no request is under way.
	p.act("button", "Abort", `e.dispatchEvent(new MouseEvent("click", { detail: 2 })), true`)
	clickTwice("button", "Promote")
	clickTwice("dialog button", "Promote")
	p.see(".empty", "No active candidate")

	p.show("#/history/route/default/twice")
	p.press(".row", "changed route")
	p.press(".panel button", "Revert …")
	clickTwice(".panel .primary", "Revert")
	p.see(".row", "reverted")

	if got, wanted := p.run(`writes.join()`), "candidate,promote,revert"; got != wanted {
		t.Errorf("the page has sent %s, want %s", got, wanted)
	}
}

func historyFollowsChanges(t *testing.T, c *harness.Caddy, p page) {
	put(t, c, "service/default/past", `{"urls": ["http://127.0.0.1:1"]}`)
	p.show("#/history/service/default/past")
	p.see(".row", "created service")
	put(t, c, "service/default/past", `{"urls": ["http://127.0.0.1:2"]}`)
	p.press(".row", "changed service")
	p.see(".panel button", "Revert …")

	index := p.run(`document.querySelector(".panel").dataset.shows`)
	callAdmin(t, c, "POST", "history/"+index+"/revert", `{}`)
	p.show("#/history/" + index)
	p.see(".panel", "Reverted by change")
	p.await(`!document.querySelector(".revert")`)

	// Once the revert is reverted, the change is in effect again.
	p.press(".panel p a", "change")
	p.press(".panel button", "Revert …")
	p.press(".panel .primary", "Revert")
	p.see(".notice", "was reverted")
	p.show("#/history/" + index)
	p.see(".panel button", "Revert …")
}

func listKeepsItsFilter(_ *testing.T, _ *harness.Caddy, p page) {
	p.show("#/service")
	p.do(chromedp.SendKeys(".filter", "green //"))
	p.texts(".row > :first-child", "green")
	p.press(".row", "green")
	p.see("h1", "green")

	p.run(`(history.back(), "")`)
	p.await(`document.querySelector(".filter").value === "green //"`)
	p.texts(".row > :first-child", "green")
	p.see("nav [aria-current]", "Services")
}

func liveKeepsItsFilters(t *testing.T, c *harness.Caddy, p page) {
	send(t, c, 1, "/checkout", "", http.StatusBadGateway)
	send(t, c, 1, "/nothing", "", http.StatusNotFound)
	p.show("#/live")
	p.see(".row", "/nothing")
	p.do(chromedp.SendKeys(".filter", "route: checkout"))
	p.texts(".row > :nth-child(6)", "checkout")
	p.press(".choice label", "5xx")
	p.press(".choice label", "Services")

	p.show("#/cluster")
	p.run(`(history.back(), "")`)
	p.texts(".choice :checked + span", "Services|5xx")
	p.press(".choice label", "Requests")
	p.await(`document.querySelector(".filter").value === "route: checkout"`)
	p.texts(".row > :nth-child(6)", "checkout")
}

// The responses are edited as if the cluster had a second node, which is down.
func pagesFollowMissingNode(_ *testing.T, _ *harness.Caddy, p page) {
	p.run(`{
		const send = fetch;
		globalThis.missing = ["two"];
		globalThis.fetch = async (url, options) => {
			const response = await send(url, options);
			if (!/(failures|cluster.status)$/.test(url.pathname)) return response;
			const { data } = await response.json();
			data.members?.push({ name: "two", role: "voter", reachable: false, lag: 0, applied: 0 });
			return Response.json({ data: { ...data, missing } });
		};
		"";
	}`)

	p.show("#/cluster")
	p.texts("tbody tr:last-child > :nth-child(-n+5)", "two|voter|unreachable|–|–")

	p.show("#/live")
	p.see(".live-note", "Missing: those of two")
	p.run(`(globalThis.missing = [], "")`)
	p.await(`!document.querySelector(".live-note").textContent.includes("Missing")`)
}

func routesAreFoundAndImported(_ *testing.T, _ *harness.Caddy, p page) {
	p.press("button", "Search")
	p.do(chromedp.SendKeys("dialog input", "green"))
	p.press("dialog .row", "checkout")
	p.see("h1", "checkout")

	p.show("#/route")
	p.see(".row", "checkout")
	p.press(".head a", "Import")
	p.see(".from-file", "Choose a file")
}

func listReachesAllDocuments(t *testing.T, c *harness.Caddy, p page) {
	put(t, c, "collection/default/many", `{}`)
	for batch := range 3 {
		var operations []string
		for i := range 3500 {
			operations = append(operations, fmt.Sprintf(
				`{"kind": "document", "put": {"collection": "many", "id": "d%05d", "data": 1}}`, batch*3500+i,
			))
		}
		callAdmin(t, c, "POST", "api/v1/apply", `{"operations": [`+strings.Join(operations, ",")+`]}`)
	}

	p.show("#/document/default/many")
	p.texts(".head .muted", "At least 10,000 documents")
	p.do(chromedp.SendKeys(".filter", "d10499"))
	p.texts(".row > :first-child", "d10499")
	p.texts(".head .muted", "1 of 10,500 documents")
}
