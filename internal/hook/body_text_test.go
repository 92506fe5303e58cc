package hook_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
)

func TestEditingInvalidUTF8WarnsOnce(t *testing.T) {
	const latin1 = "\"Gr\xfc\xdfe\""
	client := fetch.New(fetch.Options{})
	t.Cleanup(client.Close)
	deps := host.Deps{Fetch: client}
	engine := js.NewEngine(hook.WithHookNames(js.Options{Modules: host.Modules(deps), Globals: host.Globals(deps)}))
	limits := js.Limits{CPU: 10 * time.Second}

	// The request q and the upstream response u have the same body.
	for _, tt := range []struct {
		code, body, contentType string
		warnings                int
	}{
		{code: `u.writeBody(await u.text())`, body: latin1, warnings: 1},
		{code: `q.writeBody(await q.text())`, body: latin1, warnings: 1},
		{code: `u.body = u.body.toUpperCase()`, body: latin1, warnings: 1},
		{code: `q.body = q.body.toUpperCase()`, body: latin1, warnings: 1},
		{code: `u.writeJson(await u.json())`, body: latin1, warnings: 1},
		{code: `q.writeJson(q.readJson())`, body: latin1, warnings: 1},
		{code: `return new Response(await u.text())`, body: latin1, warnings: 1},
		{code: `await util.readWriteBody(u, (text) => text)`, body: latin1, warnings: 1},
		{code: `q.writeBody(await q.formData())`, body: "a=%FC", contentType: urlEncodedType, warnings: 1},

		{code: `u.writeBody(await u.text())`, body: "Grüße \ufffd"},
		{code: `await u.text(); await q.text()`, body: latin1},
		{code: `await q.text(); u.writeBody("the other body")`, body: latin1},
		{code: `await u.text(); u.redirect("/login")`, body: latin1},
		{code: `u.writeBody(await u.arrayBuffer())`, body: latin1},
		{code: `new Request(q); q.writeBody("")`, body: latin1},
		{code: `u.writeBody(await u.formData())`, body: formWithFile, contentType: multipartType},
	} {
		code := prelude + `export async function responseModifier(ctx, u) { const q = ctx.request();` + tt.code + `}`
		program, err := engine.Compile(t.Context(), []js.Source{{Name: "test", Code: []byte(code)}}, limits)
		if err != nil {
			t.Fatal(err)
		}
		core, logs := observer.New(zap.WarnLevel)
		pool := engine.NewPool(program, limits, zap.New(core))
		t.Cleanup(pool.Close)

		for range 2 {
			r := post(tt.body)
			r.Header.Set("Content-Type", tt.contentType)
			err := newScope(httptest.NewRecorder(), r).ResponseModifier(borrow(t, pool), &http.Response{
				StatusCode: http.StatusOK,
				Header:     r.Header.Clone(),
				Body:       io.NopCloser(strings.NewReader(tt.body)),
			})
			if err != nil {
				t.Fatalf("%s: %v", tt.code, err)
			}
		}

		if got := logs.FilterMessageSnippet("not valid UTF-8").Len(); got != tt.warnings {
			t.Errorf("%s, twice for %q: got %d warnings, want %d", tt.code, tt.body, got, tt.warnings)
		}
	}
}
