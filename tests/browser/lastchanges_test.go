package browser

import (
	"net/http"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// The panel lists the last changes of the services that a route's steps use, but not of a split's healthy share.
func TestLastChangesFollowReferences(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)
	url := harness.NewUpstream(t, "up", harness.HTTP).URL

	for _, name := range []string{"main", "idle", "copy", "spare"} {
		put(t, c, "service/default/"+name, `{"urls": ["`+url+`"]}`)
	}
	put(t, c, "route/default/copied", `{"paths": ["/copied"], "use": [{"mirror": {"service": "copy"}}],
		"split": [{"service": "main", "weight": 1}, {"service": "idle", "weight": 0}]}`)
	put(t, c, "route/default/chat", `{"paths": ["/chat/*"], "service": "main", "use": [
		{"caddy": "error 500"},
		{"llm": {"models": {"fast": [{"model": "a"}, {"model": "b", "service": "spare"}]}}}]}`)

	send(t, c, 20, "/copied?status=500", "", http.StatusInternalServerError)
	send(t, c, 20, "/chat/models", "", http.StatusInternalServerError)

	p := openConsole(t, b, c.Site)
	p.press(".ranking.routes button", "copied")
	p.see(".inspector", "last change of service copy")
	p.await(`!document.querySelector(".inspector").textContent.includes("last change of service idle")`)
	p.press(".ranking.routes button", "chat")
	p.see(".inspector", "last change of service spare")
}
