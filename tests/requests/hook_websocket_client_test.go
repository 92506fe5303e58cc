package requests

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// TestWebSocketClient streams a socket's messages into a response, and rehearses a module that connects.
func TestWebSocketClient(t *testing.T) {
	t.Parallel()
	up, other := harness.NewUpstream(t, "up", harness.HTTP), harness.NewUpstream(t, "other", harness.HTTP)
	g := fixture.Start(t, "")
	g.Service("up", nil, up.URL)

	g.Route("relay", "", fmt.Sprintf(`import { AsyncLocalStorage } from "node:async_hooks";
		const user = new AsyncLocalStorage();
		export default { fetch: (request) => user.run(new URL(request.url).search, () => {
			const socket = new WebSocket(%q);
			socket.onopen = () => socket.send("hello");
			return new Response(new ReadableStream({ start(out) {
				socket.onmessage = (event) => { out.enqueue(event.data + user.getStore()); socket.close(1000) };
				socket.onclose = (event) => { out.enqueue(" " + event.code); out.close() };
			} }));
		}) };`, up.URL), nil)

	for _, user := range []string{"?ada", "?bob"} {
		if got, want := g.Do(harness.Request{URL: "/relay" + user}).Body, "hello"+user+" 1000"; got != want {
			t.Errorf("body = %q, want %q", got, want)
		}
	}

	g.Route("price", "up", `export const requestModifier = () => {}`, nil)
	connects := fmt.Sprintf(
		`export const requestModifier = async () => { await new Promise((done) => new WebSocket(%q).onclose = done) }`,
		other.URL,
	)

	r := g.Rehearsed(
		fixture.Operation{Kind: "module", Put: fields{"name": "price", "payload": []byte(connects)}},
		"price",
	)
	why := "a module sends a request to " + strings.TrimPrefix(other.URL, "http://")
	if len(r.Findings) != 0 {
		t.Errorf("rehearsal of a module that opens a WebSocket found %+v, want nothing", r.Findings)
	}
	if r.Undecided[why] != 50 {
		t.Errorf("report of the rehearsal = %+v, want 50 requests undecided because %s", r, why)
	}
	if other.Requests() != 0 {
		t.Errorf("the rehearsed module sent %d requests, want none", other.Requests())
	}
}
