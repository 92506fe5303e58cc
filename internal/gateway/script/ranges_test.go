package script_test

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// A page that a hook makes for a user is not confirmed to the next one, and HEAD says of it what GET does.
func TestConditionalRequestsThroughResponseHooks(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("hello USER ", 1<<20)
	file := func(w http.ResponseWriter, r *http.Request) error {
		w.Header().Set("Etag", `W/"1"`)
		text := "hello USER"
		if r.URL.Path == "/long" {
			text = long
		}
		http.ServeContent(w, r, "page.txt", time.Unix(1e9, 0), strings.NewReader(text))
		return nil
	}

	const (
		rewrites = `export const responseModifier = async (ctx, up) => { const text = new TextDecoder().decode(await up.readBody());
			up.writeBody(text.replace("USER", ctx.request().headers.get("X-User"))) }`
		marks = `export const responseModifier = (ctx, up) => { up.headers.set("X-A", ctx.request().method) }`
		html  = `export const responseModifier = (ctx, up) => new HTMLRewriter().onDocument({ end: (e) => e.append("!") }).transform(up)`
		looks = `export const responseModifier = (ctx, up) => { if (up.headers.get("X-Nothing")) return up.readBody() }`
	)

	known := http.Header{
		"If-None-Match": {`W/"1"`}, "If-Modified-Since": {time.Unix(1e9, 0).UTC().Format(http.TimeFormat)},
	}
	tests := map[string]struct {
		code, method, path string
		send               http.Header
		status             int
		length             int64
		body, etag         string
	}{
		"rewritten": {code: rewrites, method: "GET", status: 200, length: 9, body: "hello bob"},
		"rewritten, known": {
			code: rewrites, method: "GET", send: known, status: 200, length: 9, body: "hello bob",
		},
		"rewritten, not known": {
			code:   rewrites,
			method: "GET",
			send:   http.Header{"If-Match": {`"2"`}},
			status: 200,
			length: 9,
			body:   "hello bob",
		},
		"rewritten, HEAD": {code: rewrites, method: "HEAD", send: known, status: 200, length: 9},
		"HTML, known": {
			code: html, method: "GET", send: known, status: 200, length: 11, body: "hello USER!",
		},
		"HTML, range": {
			code:   html,
			method: "GET",
			send:   http.Header{"Range": {"bytes=0-1"}},
			status: 200,
			length: 11,
			body:   "hello USER!",
		},
		"HTML, HEAD":       {code: html, method: "HEAD", status: 200, length: 11},
		"marked, known":    {code: marks, method: "GET", send: known, status: 304, length: 0, etag: `W/"1"`},
		"marked, HEAD":     {code: marks, method: "HEAD", status: 200, length: 10, etag: `W/"1"`},
		"left alone, HEAD": {code: looks, method: "HEAD", status: 200, length: 10, etag: `W/"1"`},
		"left alone, long": {
			code: looks, method: "GET", path: "/long", status: 200, length: int64(len(long)), body: long, etag: `W/"1"`,
		},
		"left alone, long, HEAD": {
			code: looks, method: "HEAD", path: "/long", status: 200, length: int64(len(long)), etag: `W/"1"`,
		},
		"other methods, not mine": {code: rewrites, method: "PUT", send: http.Header{"If-Match": {`"2"`}}, status: 412},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			srv := serve(t, newSite(t, tt.code, js.Limits{}), file)
			req, err := http.NewRequestWithContext(t.Context(), tt.method, srv.URL+tt.path, nil)
			if err != nil {
				t.Fatal(err)
			}

			req.Header = tt.send.Clone()
			if req.Header == nil {
				req.Header = http.Header{}
			}
			req.Header.Set("X-User", "bob")
			resp, err := srv.Client().Do(req)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()

			body, err := io.ReadAll(resp.Body)
			if err != nil {
				t.Fatal(err)
			}

			if resp.StatusCode != tt.status {
				t.Errorf("%s: status %d, want %d; header %v", tt.method, resp.StatusCode, tt.status, resp.Header)
			}
			if resp.ContentLength != tt.length {
				t.Errorf("%s: length %d, want %d; header %v", tt.method, resp.ContentLength, tt.length, resp.Header)
			}
			if got := resp.Header.Get("Etag"); got != tt.etag && tt.status < 400 {
				t.Errorf("%s: ETag %q, want %q", tt.method, got, tt.etag)
			}
			if tt.status < 400 && string(body) != tt.body {
				t.Errorf("body %.80q, want %.80q", body, tt.body)
			}
		})
	}
}
