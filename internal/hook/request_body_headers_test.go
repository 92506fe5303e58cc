package hook_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
)

// bodyEcho starts a server that responds with "Content-Type|Content-Encoding|Content-Digest|body", and returns its URL.
func bodyEcho(t *testing.T) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		h := r.Header
		fmt.Fprintf(w, "%s|%s|%s|%s", h.Get("Content-Type"), h.Get("Content-Encoding"), h.Get("Content-Digest"), body)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// csvUpload returns a request with a digest, whose body is "a,\xff" in a content coding, which may be "".
func csvUpload(t *testing.T, coding string) *http.Request {
	t.Helper()
	body := "a,\xff"
	header := http.Header{"Content-Type": {"text/csv"}, "Content-Digest": {"client"}}
	if coding != "" {
		body = encodeContent(t, coding, body)
		header.Set("Content-Encoding", coding)
	}

	r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body))
	r.Header = header
	return r
}

func TestPassedOnRequestDescribesItsBytes(t *testing.T) {
	const decoded = "text/csv|||a,\xff"
	url := bodyEcho(t)

	for _, tt := range []struct{ coding, code, want string }{
		{"gzip", `return fetch(url, q)`, decoded},
		{"zstd", `return fetch(url, ctx.request)`, decoded},
		{"gzip", `return fetch(new Request(url, q).clone())`, decoded},
		{"gzip", `return fetch(url, new Request(q, { headers: new Headers(q.headers) }))`, decoded},
		{"gzip", `return fetch(new Request(url, q), { headers: q.headers })`, decoded},
		{"gzip", `new Uint8Array(await new Request(q).arrayBuffer()).fill(0); return fetch(url, q)`, decoded},
		{"gzip", `(await new Request(q).body.getReader().read()).value.fill(0); return fetch(url, q)`, decoded},
		{"gzip", `q.readBody(); q.headers.set("Content-Digest", "own"); return fetch(url, q)`, "text/csv||own|a,\xff"},
		{
			"gzip", `q.readBody(); q.body = "own"; q.headers.set("Content-Encoding", "gzip"); return fetch(url, q)`,
			"text/csv|gzip||own",
		},
		{
			"gzip",
			`return fetch(new Request(url, q), { body: Buffer.from("own"), headers: { "Content-Encoding": "gzip" } })`,
			"|gzip||own",
		},
		{"", `return fetch(url, q)`, "text/csv||client|a,\xff"},
		{"", `return fetch(new Request(url, q), { body: q.readBody() })`, "text/csv||client|a,\xff"},
		{"", `return fetch(new Request(url, q), { body: "other" })`, "text/csv|||other"},
	} {
		pool := newPool(t, handlerModule(fmt.Sprintf("const url = %q; %s", url, tt.code)), js.Limits{})
		w, err := serve(t, pool, csvUpload(t, tt.coding))
		if err != nil || w.Body.String() != tt.want {
			t.Errorf("%s, coding %q: sent %q with the error %v, want %q", tt.code, tt.coding, w.Body, err, tt.want)
		}
	}
}

func TestPassingOnLeavesTheUpstreamsRequestAlone(t *testing.T) {
	r := csvUpload(t, "gzip")
	if _, err := serve(t, newPool(t, handlerModule(`new Request(q)`), js.Limits{}), r); err != nil {
		t.Fatal(err)
	}

	got := r.Header.Get("Content-Encoding") + "|" + r.Header.Get("Content-Digest") + "|" + readAll(t, r.Body)
	if want := "gzip|client|" + encodeContent(t, "gzip", "a,\xff"); got != want {
		t.Errorf("after a copy, the request has %q, want %q", got, want)
	}
}

func TestStandbyGetsMatchingHeadersAfterALaterModuleWrites(t *testing.T) {
	code := fmt.Sprintf(`export const errorHandler = (ctx) => fetch(%q, ctx.request())`, bodyEcho(t))
	standby := newPool(t, code, js.Limits{})

	for edit, want := range map[string]string{
		`q.readBody(); q.writeJson(1)`: "text/csv|||a,\xff",
		`q.writeJson(1)`:               "application/json|||1", // nothing has read the client's body
	} {
		w := httptest.NewRecorder()
		r := csvUpload(t, "gzip")
		shared := newScopeInfo()
		shared.State = new(hook.State)
		first := hook.NewScope(w, r, shared)
		first.KeepBodyCopy()

		later := newPool(t, `export function requestModifier(ctx) { const q = ctx.request();`+edit+`}`, js.Limits{})
		if _, err := hook.NewScope(w, r, shared).RequestModifier(borrow(t, later)); err != nil {
			t.Fatal(err)
		}

		if _, err := first.ErrorHandler(borrow(t, standby), io.EOF); err != nil {
			t.Fatal(err)
		}
		if err := first.SendPendingResponse(); err != nil || w.Body.String() != want {
			t.Errorf("after %s: sent %q with the error %v, want %q", edit, w.Body, err, want)
		}
	}
}
