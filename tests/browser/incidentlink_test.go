package browser

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

func TestIncidentLink(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)
	put(
		t,
		c,
		"module/default/throws",
		moduleOf(`export const requestHandler = () => { throw new Error("no stock"); };`),
	)
	put(t, c, "route/default/broken", `{"paths": ["/broken"], "methods": ["GET"], "modules": ["throws"]}`)
	send(t, c, 3, "/broken", "", http.StatusInternalServerError)

	sender := &visitor{page: openConsole(t, b, c.Site)}
	sender.clickOn(".ranking.routes button", "broken")
	sender.see(".inspector .causes", "no stock")
	title := sender.run(`document.querySelector(".inspector h2").textContent`)
	link := sender.run("location.href")

	// Closing the panel removes it from the address, and a link to the overview closes it too.
	sender.press(".inspector button", "Close")
	sender.await(`location.hash === "#/overview/1h"`)
	sender.clickOn(".ranking.routes button", "broken")
	sender.see(".inspector .causes", "no stock")
	sender.show("#/overview/1h")
	sender.await(`document.querySelector(".inspector").hidden`)

	colleague := openConsole(t, b, c.Site)
	colleague.open("about:blank")
	colleague.open(link)
	colleague.see(".inspector h2", title)
	colleague.see(".inspector .causes", "no stock")
	colleague.await(`document.activeElement.matches(".inspector")`)

	// The charts follow an incident that has left the link's relative range.
	began := time.Now().Add(-2 * time.Hour)
	colleague.show(fmt.Sprintf("#/overview/1h//%d-%d", began.UnixMilli(), began.Add(time.Minute).UnixMilli()))
	colleague.see(".choice label:has(:checked)", "–")
	colleague.see(".inspector", "0 of 0 requests failed")
}
