package node

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// idGateway is a gateway with an access log, whose entries go to its log.
type idGateway struct{ *fixture.Gateway }

// The subtests share a gateway.
func TestRequestID(t *testing.T) {
	t.Parallel()
	g := idGateway{fixture.Start(t, harness.Replace(fixture.Caddyfile, "\tdgate\n}\n", "\tlog\n\tdgate\n}\n"))}
	g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
	g.Service("down", fixture.Fields{"retries": 0}, harness.NewUpstream(t, "down", harness.Dead).URL)
	g.Route("plain", "up", "", nil)
	g.Route("throws", "", `export const requestHandler = (ctx) => {
		console.log("ctx.id is " + ctx.id);
		throw new Error("no price");
	}`, nil)

	t.Run("is not generated without need", g.isNotGeneratedWithoutNeed)
	t.Run("leads to a hook's failure", g.leadsToHookFailure)
	t.Run("is in the gateway's errors", g.isInOwnErrors)
	t.Run("is readable from other origins", g.isExposed)
	t.Run("fills an empty header", g.fillsEmptyHeader)
	t.Run("is in work that outlives the request", g.isInLaterWork)
	t.Run("is in WebSocket hooks", g.isInMessageHooks)
	t.Run("is not cached", g.isNotCached)
	t.Run("is in tail", g.isInTail)
}

// idOf sends a request, and returns the ID that the client sees. It checks that the access log has that ID.
func (g idGateway) idOf(t *testing.T, request harness.Request, status int) string {
	t.Helper()
	got := g.Do(request)
	ids := got.Header.Values("X-Request-Id")
	if got.Status != status || len(ids) != 1 {
		t.Fatalf("%s: got %s\nwant status %d and one X-Request-Id", request.URL, got, status)
	}

	g.awaitEntry(t, ids[0], "handled request")
	return ids[0]
}

// awaitEntry waits for a log entry that has an ID and a text.
func (g idGateway) awaitEntry(t *testing.T, id, text string) {
	t.Helper()
	field := `"uuid":"` + id + `"`
	text = regexp.QuoteMeta(text)
	if err := g.AwaitLog(field + ".*" + text + "|" + text + ".*" + field); err != nil {
		t.Error(err)
	}
}

func (g idGateway) isNotGeneratedWithoutNeed(t *testing.T) {
	g.Route("quiet", "up", `export const requestModifier = (ctx) => { ctx.request().headers.set("A", "b") }`, nil)
	for _, path := range []string{"/plain/unneeded", "/quiet/unneeded"} {
		g.ExpectStatus(path, http.StatusOK)
		if err := g.AwaitLog("handled request.*" + path); err != nil {
			t.Fatal(err)
		}
	}
	if log := g.Log(); strings.Contains(log, `"uuid"`) {
		t.Errorf("the log is\n%s\nwant no uuid", log)
	}

	if got := g.Do(harness.Request{URL: "/plain?status=404"}); got.Header["X-Request-Id"] != nil {
		t.Errorf("got %s\nwant the upstream's error without an ID", got)
	}
}

func (g idGateway) leadsToHookFailure(t *testing.T) {
	other := g.idOf(t, harness.Request{URL: "/throws"}, 500)
	chosen := http.Header{"X-Request-Id": {other}} // a client cannot choose the ID
	id := g.idOf(t, harness.Request{URL: "/throws", Header: chosen}, 500)

	g.awaitEntry(t, id, "ctx.id is "+id)
	g.awaitEntry(t, id, "a hook failed")
	g.AwaitFailures("id="+id, 1)
	got := g.CLI("stats", "failures", "--id", id)
	if !strings.Contains(got, id) || !strings.Contains(got, "no price") || strings.Contains(got, other) {
		t.Errorf("stats failures --id printed\n%s\nwant only the row of %s, with its reason", got, id)
	}
}

func (g idGateway) isInOwnErrors(t *testing.T) {
	g.Route("down", "down", "", nil)
	g.Route("keyed", "up", "", fixture.Use(fixture.With("key-auth", fixture.Fields{})))
	g.Route("closed", "up", "", fixture.Use(fixture.With("caddy", "respond 503")))
	g.Route("sorry", "down", `export const errorHandler = () => new Response("sorry", { status: 503 })`, nil)
	g.Route("worker", "", `export default { fetch() { throw new Error("no price") } }`, nil)

	statuses := map[string]int{
		"/unrouted": 404, "/down": 502, "/keyed": 401, "/closed": 503, "/sorry": 503, "/worker": 500,
	}
	check := func() {
		for path, status := range statuses {
			id := g.idOf(t, harness.Request{URL: path}, status)
			if got := g.AwaitFailures("id="+id, 1)[0]; got.Path != path {
				t.Errorf("the failure with the ID of %s has the path %s", path, got.Path)
			}
		}
	}
	check()

	g.SetNamespace(`"errors": "json"`)
	check()
	grpc := http.Header{"Content-Type": {"application/grpc"}}
	g.idOf(t, harness.Request{URL: "/keyed", Method: http.MethodPost, Header: grpc}, http.StatusOK)
}

func (g idGateway) isExposed(t *testing.T) {
	const allowed = "https://shop.test"
	cors := fixture.With("cors", fixture.Fields{"origins": allowed})
	listing := fixture.With("cors", fixture.Fields{"origins": allowed, "expose_headers": "Link"})
	closed := fixture.With("caddy", "respond 503")
	g.Route("cors-down", "down", "", fixture.Use(cors))
	g.Route("cors-closed", "up", "", fixture.Use(listing, closed))

	expect := func(path, origin, want string) {
		t.Helper()
		response := g.Do(harness.Request{URL: path, Header: http.Header{"Origin": {origin}}})
		if got := strings.Join(response.Header["Access-Control-Expose-Headers"], ","); got != want {
			t.Errorf("%s from %s exposes %q, want %q", path, origin, got, want)
		}
	}
	expect("/cors-down", allowed, "X-Request-Id")
	expect("/cors-down", "https://other.test", "")
	expect("/cors-closed", allowed, "Link,X-Request-Id")

	// This request is rejected before its cors step.
	g.SetNamespace(`"errors": "json", "use": [{"key-auth": {}}, {"cors": {"origins": "*", "expose_headers": "Link"}}]`)
	defer g.SetNamespace(`"errors": "json"`)
	expect("/plain", allowed, "Link,X-Request-Id")
}

func (g idGateway) fillsEmptyHeader(t *testing.T) {
	g.Route("echoes", "down", "", fixture.Use(fixture.With("caddy", "header X-Request-ID {header.X-Request-ID}")))
	if id := g.idOf(t, harness.Request{URL: "/echoes"}, http.StatusBadGateway); id == "" {
		t.Error("got an empty X-Request-Id, want the request's ID")
	}
}

// idStep is the manual's recipe. It reads the ID only when the response begins.
func idStep() fixture.Fields {
	return fixture.With("caddy", "header >X-Request-ID {http.request.uuid}")
}

func (g idGateway) isInLaterWork(t *testing.T) {
	g.Route("later", "", `export default { fetch(request, env, ctx) {
		ctx.waitUntil(new Promise((resolve) => setTimeout(resolve, 1)).then(() => {
			console.log("sending the receipt");
			Promise.reject(new Error("forgotten"));
			throw new Error("no receipt");
		}));
		return new Response("paid");
	} }`, fixture.Use(idStep()))

	id := g.idOf(t, harness.Request{URL: "/later"}, http.StatusOK)
	for _, text := range []string{"sending the receipt", "no receipt", "forgotten"} {
		g.awaitEntry(t, id, text)
	}
}

func (g idGateway) isInMessageHooks(t *testing.T) {
	g.Module("chat", `export const clientMessage = (ctx) => {
		console.log("message of " + ctx.id);
		throw new Error("no chat");
	}`)
	g.Route("chat", "up", "", fixture.Use(idStep(), fixture.With("websocket", fixture.Fields{"module": "chat"})))

	conn, res, err := websocket.Dial(t.Context(), g.Site+"/chat", nil) //nolint:bodyclose // Dial has read it
	if err != nil {
		t.Fatal(err)
	}
	if err := conn.Write(t.Context(), websocket.MessageText, []byte("hi")); err != nil {
		t.Fatal(err)
	}
	_, _, _ = conn.Read(t.Context()) // the gateway closes the connection
	_ = conn.CloseNow()

	id := res.Header.Get("X-Request-Id")
	for _, text := range []string{"message of " + id, "no chat", "handled request"} {
		g.awaitEntry(t, id, text)
	}
}

func (g idGateway) isNotCached(t *testing.T) {
	cache := fixture.With("cache", fixture.Fields{})
	g.Route("cached", "up", "", fixture.Use(idStep(), cache))
	g.Route("stored", "up", "", fixture.Use(cache))
	const query = "?status=404&header=Cache-Control:max-age=3600"

	first := g.idOf(t, harness.Request{URL: "/cached" + query}, http.StatusNotFound)
	hit := g.Do(harness.Request{URL: "/cached" + query})
	if hit.Header["Age"] == nil || hit.Header.Get("X-Request-Id") == first {
		t.Errorf("got %s\nwant a stored response without the first ID, %s", hit, first)
	}

	g.Do(harness.Request{URL: "/stored" + query})
	hit = g.Do(harness.Request{URL: "/stored" + query})
	if hit.Header["Age"] == nil || hit.Header["X-Request-Id"] != nil {
		t.Errorf("got %s\nwant the upstream's stored error, without an ID", hit)
	}
}

func (g idGateway) isInTail(t *testing.T) {
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, g.Admin+"/dgate/tail?route=throws", nil)
	if err != nil {
		t.Fatal(err)
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()

	batches := bufio.NewScanner(res.Body)
	batches.Scan() // the first batch is empty, and confirms the subscription
	id := g.idOf(t, harness.Request{URL: "/throws"}, 500)

	var got []string
	for len(got) < 3 && batches.Scan() {
		var batch struct{ Events []struct{ ID string } }
		if err := json.Unmarshal(batches.Bytes(), &batch); err != nil {
			t.Fatal(err)
		}
		for _, e := range batch.Events {
			got = append(got, e.ID)
		}
	}
	if want := []string{id, id, id}; fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("the line, the failure and the request have the IDs %q, want %q", got, want)
	}
}

// The body arrives when the hook is no longer on the stack.
func TestFailedReadOfUpstreamBodyHasItsLine(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	g.Module("shape", "export const responseModifier = async (ctx, upstream) => {\n\tawait upstream.json();\n};")
	g.Route("page", "", "", fixture.Use(fixture.Fields{"module": "shape"}, fixture.With("caddy", `respond "<h1>"`)))

	g.ExpectStatus("/page", http.StatusInternalServerError)
	if err := g.AwaitLog(`a hook failed.*"error":"shape\.\w+:2:\d+`); err != nil {
		t.Error(err)
	}
}
