package browser

import (
	"fmt"
	"testing"

	"github.com/coder/websocket"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

func TestLiveMarksASocketWhoseHookFailed(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)
	put(t, c, "service/default/up", fmt.Sprintf(`{"urls": [%q]}`, harness.NewUpstream(t, "up", harness.HTTP).URL))
	put(t, c, "module/default/chat", moduleOf(`export const clientMessage = () => { throw new Error("broken") };`))
	put(t, c, "route/default/chat", `{"paths": ["/chat"], "service": "up", "use": [{"websocket": {"module": "chat"}}]}`)

	p := openConsole(t, b, c.Site)
	p.show("#/live")
	p.await(`!document.querySelector(".live-note").textContent.includes("Connecting")`)

	conn, _, err := websocket.Dial(t.Context(), c.Site+"/chat", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.CloseNow()
	conn.Write(t.Context(), websocket.MessageText, []byte("hello")) // after an error, Read fails too
	if _, _, err := conn.Read(t.Context()); websocket.CloseStatus(err) != websocket.StatusInternalError {
		t.Fatalf("got %v, want close code 1011", err)
	}

	p.see(".live-row", "hook failed")
	p.see(".live-row .bad", "101")
}
