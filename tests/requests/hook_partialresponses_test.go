package requests

import (
	"fmt"
	"io"
	"math/rand/v2"
	"mime"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/andybalholm/brotli"
	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

var partialFiles = []struct{ path, contentType, body string }{
	{"/page", "text/html; charset=utf-8", `<a href="http://example.com/">secret</a>`},
	{"/data", "application/json", `{"message":"hello","internal":"secret"}`},
	{"/video", "video/mp4", strings.Repeat("0123456789", 10_000)},
}

// partialUpstream serves partialFiles with ranges and conditions. requests returns the methods since its last call.
func partialUpstream(t *testing.T) (url string, requests func() string) {
	var mu sync.Mutex
	var methods []string
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		methods = append(methods, r.Method)
		mu.Unlock()
		query, ranged := r.URL.Query(), r.Header["Range"] != nil

		for _, file := range partialFiles {
			if file.path != r.URL.Path {
				continue
			}
			w.Header().Set("Content-Type", file.contentType)
			w.Header().Set("Etag", `"1"`)

			switch {
			case query.Has("signed") && !ranged:
				http.Error(w, "the signature covers Range", http.StatusForbidden)
			case query.Has("nohead") && r.Method == http.MethodHead:
				w.WriteHeader(http.StatusMethodNotAllowed)
			case query.Has("changes") && !ranged:
				io.WriteString(w, "another version")

			case strings.Contains(r.Header.Get("Accept-Encoding"), "br") && !ranged:
				w.Header().Set("Content-Encoding", "br")
				packed := brotli.NewWriterLevel(w, brotli.BestSpeed)
				io.WriteString(packed, file.body)
				packed.Close()

			default:
				http.ServeContent(w, r, "", time.Unix(1e9, 0), strings.NewReader(file.body))
			}
		}
	}))
	t.Cleanup(srv.Close)

	return srv.URL, func() string {
		mu.Lock()
		defer mu.Unlock()
		all := strings.Join(methods, " ")
		methods = nil
		return all
	}
}

// routeAndStep deploys a module in both ways, and returns the prefixes of the two routes.
func routeAndStep(g *fixture.Gateway, name, code string) []string {
	g.Route(name, "up", code, fields{"modules": []string{name}})
	g.Route(name+"-step", "up", "", fields{"use": []fields{{"module": name}}})
	return []string{"/" + name, "/" + name + "-step"}
}

// documentedModifiers returns the modules of the manual and the examples that have a responseModifier.
func documentedModifiers(t *testing.T) (modules []string) {
	fence := regexp.MustCompile("(?s)```ts[^\n]*\n(.*?)```")
	for _, pattern := range []string{"../../README.md", "../../docs/*.md", "../../docs/reference/*.md", "../../examples/*/*.ts"} {
		files, _ := filepath.Glob(pattern)
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if strings.HasSuffix(file, ".ts") {
				modules = append(modules, string(text))
			}
			for _, block := range fence.FindAllSubmatch(text, -1) {
				modules = append(modules, string(block[1]))
			}
		}
	}

	modules = slices.DeleteFunc(modules, func(m string) bool {
		return !strings.Contains(m, "export const responseModifier")
	})
	if len(modules) < 5 {
		t.Fatalf("found only %d modules", len(modules))
	}
	return modules
}

func randomPartialRequest(random *rand.Rand) harness.Request {
	req := harness.Request{Method: []string{"GET", "GET", "HEAD"}[random.IntN(3)], Header: http.Header{}}
	first, date := random.IntN(20), time.Unix(1e9+random.Int64N(3)-1, 0).UTC().Format(http.TimeFormat)
	tag := fmt.Sprintf(`"%d"`, random.IntN(2))
	choices := [][2]string{
		{"Range", fmt.Sprintf("bytes=%d-%d", first, first+random.IntN(50))},
		{"Range", fmt.Sprintf("bytes=0-1,%d-", first+2)},
		{"Range", "bytes=0-"},
		{"Range", "bytes=999999-"},
		{"If-Range", tag},
		{"If-None-Match", tag},
		{"If-Match", tag},
		{"If-Modified-Since", date},
		{"If-Unmodified-Since", date},
		{"Accept-Encoding", "gzip, deflate, br, zstd"},
	}

	for range 1 + random.IntN(2) {
		field := choices[random.IntN(len(choices))]
		req.Header.Set(field[0], field[1])
	}
	return req
}

// withoutBoundary prints a response without the random boundary of multiple ranges.
func withoutBoundary(a *harness.Answer) string {
	_, params, _ := mime.ParseMediaType(a.Header.Get("Content-Type"))
	return strings.ReplaceAll(a.String(), params["boundary"], "")
}

// becameWhole reports whether a module that reads the body has turned an unsatisfiable or multiple range into the whole
// response, as docs/hooks.md describes. partial and whole are responses without the module.
func becameWhole(code string, req harness.Request, partial, got, whole *harness.Answer) bool {
	noSingleRange := partial.Status == http.StatusRequestedRangeNotSatisfiable ||
		strings.HasPrefix(partial.Header.Get("Content-Type"), "multipart/byteranges")
	isWhole := got.Status == http.StatusOK && (req.Method == http.MethodHead || got.Body == whole.Body)
	return strings.Contains(code, "await upstream.") && noSingleRange && isWhole
}

// If a module leaves a body alone, the client gets the same response as without the module, but for the headers that it
// sets. Otherwise, the client gets the module's result for a plain GET, whatever it asks for.
func TestModuleChangesOnlyWhatItTouches(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	random := seedtest.Rand(6, 4)
	url, _ := partialUpstream(t)
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("up", nil, url)
	g.Route("without", "up", "", nil)
	const marks = `export const responseModifier = (ctx, up) => { up.headers.set("X-A", "b") }`

	for i, code := range append(documentedModifiers(t), marks, marks+" // Leaves the body alone.") {
		for _, prefix := range routeAndStep(g, fmt.Sprint("m", i), code) {
			for _, file := range partialFiles {
				path := file.path + "?tenant=acme"
				original, result := g.Do(
					harness.Request{URL: "/without" + path},
				), g.Do(
					harness.Request{URL: prefix + path},
				)

				for range 20 {
					req := randomPartialRequest(random)
					req.URL = "/without" + path
					want := g.Do(req)
					req.URL = prefix + path
					got := g.Do(req)
					if result.Body == original.Body {
						if becameWhole(code, req, want, got, original) {
							continue
						}
						for name, values := range result.Header {
							if original.Header[name] == nil {
								want.Header[name] = values
							}
						}
					} else {
						*want = *result
						if req.Method == http.MethodHead {
							want.Body = ""
						}
						// An error has no length for HEAD, and net/http adds the other header to its own errors.
						got.Header.Del("X-Content-Type-Options")
						if got.Status >= 500 {
							want.Header = got.Header
						}
					}

					if diff := cmp.Diff(withoutBoundary(want), withoutBoundary(got)); diff != "" {
						t.Fatalf("%+v (-want +got):\n%.2000s\n%s", req, diff, code)
					}
				}
			}
		}
	}
}

// A request is repeated only for a hook that needs it, and the client gets no content that the hook could not check.
func TestPartialResponses(t *testing.T) {
	t.Parallel()
	url, requests := partialUpstream(t)
	g := fixture.Start(t, harness.Replace(fixture.Caddyfile, "cpu 1s", "cpu 1s\nbody 50000"))
	g.Service("up", nil, url)

	const (
		html     = `export const bodies = ["Text/*"];`
		read     = `await up.readBody()`
		redact   = `up.writeBody(new TextDecoder().decode(await up.readBody()).replace("secret", "-"))`
		ifPage   = `if (up.statusCode === 200 && up.headers.get("Content-Type").startsWith("text/html")) `
		caches   = `up.headers.set("Cache-Control", "max-age=60") /* body */`
		reports  = `up.headers.set("X-Status", up.statusCode)`
		rewrites = `return new HTMLRewriter().on("a", { element(a) { a.setInnerContent("-") } }).transform(up)`
		part     = "Range: bytes=30-35"
		parts    = "Range: bytes=0-1,30-35"
		known    = `If-None-Match: "1"`
		redacted = `<a href="http://example.com/">-</a>`
	)

	for i, tt := range []struct {
		export, hook, request, header string

		status         int
		sent, has, not string
	}{
		{"", caches, "GET /page?signed", part, 206, "GET", "max-age", ""},
		{"", caches, "HEAD /page", "", 200, "HEAD", "max-age", ""},
		{"", caches, "GET /page", known, 304, "GET", "max-age", ""},
		{"", caches, "GET /page", `If-Match: "2"`, 412, "GET", "", "max-age"},
		{"", caches, "GET /page", "Range: bytes=99-", 416, "GET", "bytes */40", "max-age"},
		{"", reports, "GET /page", known, 304, "GET", "X-Status: 304", ""},
		{"", reports + `; ctx.no && (await fetch("/")).json()`, "GET /page", known, 304, "GET", "X-Status: 304", ""},
		{"", reports + `; if (ctx.no) await up.json()`, "GET /page", part, 206, "GET", "X-Status: 200", ""},
		{"", reports + `; let u = ctx.upstream(); u.text`, "GET /page", part, 206, "GET", "X-Status: 200", ""},
		{"", ifPage + redact, "GET /page", part, 200, twoGETs, redacted, "Etag"},
		{"", ifPage + redact, "GET /page", "Range: bytes=0-", 200, "GET", redacted, ""},
		{"", ifPage + redact, "GET /page", parts, 200, "GET HEAD GET", redacted, ""},
		{"", ifPage + redact, "GET /page?nohead", known, 200, "GET HEAD GET", redacted, ""},
		{"", ifPage + redact, "GET /video", known, 304, "GET HEAD", "", ""},
		{"", ifPage + redact, "GET /video?signed", part, 206, "GET", "012345", ""},
		{"", ifPage + redact, "GET /page?signed", parts, 502, "GET HEAD GET", "", "secret"},
		{"", "try {" + redact + "} catch {}", "GET /page?signed", part, 502, twoGETs, "", "secret"},
		{"", "try {" + redact + "} catch {}", "GET /video", part, 206, "GET", "012345", ""},
		{"", redact, "GET /video", part, 500, "GET", "", ""},
		{"", redact, "POST /page", part, 502, "POST", "", "secret"},
		{"", redact, "HEAD /page?nohead", "", 200, "HEAD GET", "Content-Length: 35", ""},
		{"", `up.headers.del("Content-Type");` + read, "GET /page", part, 206, twoGETs, "secret", "text/html"},
		{"", read, "GET /page?changes", part, 200, twoGETs, "another version", ""},
		{"", `up.writeBody("new")`, "GET /page", part, 200, "GET", "new", "Content-Range"},
		{"", `up.writeBody("new")`, "GET /page", known, 200, "GET HEAD", "text/html", "Etag"},
		{"", `up.status = 203 /* body */`, "GET /page", part, 203, twoGETs, "<a href", ""},
		{"", `up["write" + "Bo" + "dy"](await up["readBo" + "dy"]())`, "GET /page", part, 200, twoGETs, "<a href", ""},
		{html, ifPage + redact, "GET /page", part, 200, twoGETs, redacted, ""},
		{html, redact, "GET /page", parts, 200, "GET HEAD GET", redacted, ""},
		{html, reports + "/* body */", "GET /video", part, 206, "GET", "X-Status: 206", ""},
		{html, rewrites, "GET /page", part, 200, twoGETs, redacted, ""},
		{html, rewrites, "GET /page?signed", parts, 502, "GET HEAD GET", "", "secret"},
		{html, rewrites, "GET /video", part, 206, "GET", "012345", ""},
		{html, rewrites, "GET /video", known, 304, "GET HEAD", "", ""},
		{html, rewrites, "GET /data", "", 200, "GET", "Etag", ""},
		{html, read, "GET /data", "", 500, "GET", "", ""},
		{"export const bodies = [];", reports + "/* body */", "GET /page", known, 304, "GET", "X-Status: 304", ""},
		{"export const bodies = [];", read, "GET /page", part, 500, "GET", "", ""},
		{`export const bodies = ["html"];`, ifPage + redact, "GET /page", part, 200, twoGETs, redacted, ""},
	} {
		code := tt.export + "export const responseModifier = async (ctx, up) => {" + tt.hook + "}"
		for _, prefix := range routeAndStep(g, fmt.Sprint("m", i), code) {
			method, path, _ := strings.Cut(tt.request, " ")
			req := harness.Request{Method: method, URL: prefix + path}
			if name, value, ok := strings.Cut(tt.header, ": "); ok {
				req.Header = http.Header{name: {value}}
			}

			got, sent := g.Do(req), requests()
			if got.Status != tt.status {
				t.Errorf("%s: %+v\nthe client got %s, want status %d", prefix, tt, got, tt.status)
			}
			if sent != tt.sent {
				t.Errorf("%s: %+v\nthe upstream got %q, want %q", prefix, tt, sent, tt.sent)
			}
			if !strings.Contains(got.String(), tt.has) {
				t.Errorf("%s: %+v\nthe client got %s, want %q in it", prefix, tt, got, tt.has)
			}
			if tt.not != "" && strings.Contains(got.String(), tt.not) {
				t.Errorf("%s: %+v\nthe client got %s, want it without %q", prefix, tt, got, tt.not)
			}
		}
	}

	for _, message := range []string{"add the type to the module's export bodies", "invalid-bodies"} {
		if err := g.AwaitLog(message); err != nil {
			t.Error(err)
		}
	}
}

func TestUpgradePassesHTMLRewriter(t *testing.T) {
	t.Parallel()
	up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
			io.WriteString(
				conn,
				"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n",
			)
			conn.Close()
		}
	}))
	t.Cleanup(up.Close)

	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("up", nil, up.URL)
	const code = `export const responseModifier = (ctx, up) => new HTMLRewriter().transform(up)`
	for _, prefix := range routeAndStep(g, "page", code) {
		g.Expect("101 GET " + prefix + " Connection=Upgrade Upgrade=websocket")
	}
}

// A repeated request passes through the handle blocks and rewrites of a site as the first one did.
func TestRepeatedRequestKeepsSiteRewrites(t *testing.T) {
	t.Parallel()
	url, _ := partialUpstream(t)
	module := filepath.Join(t.TempDir(), "m.ts")
	const code = `export const responseModifier = async (ctx, up) => { up.writeBody((await up.readJson()).message) }`
	if err := os.WriteFile(module, []byte(code), 0o600); err != nil {
		t.Fatal(err)
	}

	g := &fixture.Gateway{Caddy: harness.Start(t, `{
	admin {$ADMIN_ADDR}
	default_bind 127.0.0.1
}
http://:{$SITE_PORT} {
	route {
		dgate_js * `+module+`
		handle_path /api/* {
			reverse_proxy `+url+`
		}
		handle {
			respond 404
		}
	}
}`), T: t}

	got := g.Do(harness.Request{URL: "/api/data", Header: http.Header{"Range": {"bytes=2-5"}}})
	if got.Status != 200 || got.Body != "hello" {
		t.Errorf(`GET of a range that the site's hook rewrites = %s, want 200 with the whole "hello"`, got)
	}
}

// twoGETs is what the upstream sees of a request that is repeated.
const twoGETs = "GET GET" //nolint:dupword // one method for each request
