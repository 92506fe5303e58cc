package hook_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

func TestEditingInvalidUTF8Fails(t *testing.T) {
	const latin1 = "\"Gr\xfc\xdfe\""
	const lossy = "the body is not UTF-8"

	// The request q and the upstream response u have the same body.
	for _, tt := range []struct {
		code, body, contentType, want string
	}{
		{code: `u.writeBody(await u.text())`, body: latin1, want: lossy},
		{code: `q.writeBody(await q.text())`, body: latin1, want: lossy},
		{code: `u.body = u.body.toUpperCase()`, body: latin1, want: lossy},
		{code: `q.body = q.body.toUpperCase()`, body: latin1, want: lossy},
		{code: `u.writeJson(await u.json())`, body: latin1, want: lossy},
		{code: `q.writeJson(q.readJson())`, body: latin1, want: lossy},
		{code: `return new Response(await u.text())`, body: latin1, want: lossy},
		{code: `return new Response(ReadableStream.from([Buffer.from(await u.text())]))`, body: latin1, want: lossy},
		{code: `await util.readWriteBody(u, (text) => text)`, body: latin1, want: lossy},
		{code: `q.writeBody(await q.formData())`, body: "a=%FC", contentType: urlEncodedType, want: lossy},

		{code: `u.writeBody(await u.text())`, body: "Grüße \ufffd"},
		{code: `await u.text(); await q.text()`, body: latin1},
		{code: `await u.text(); u.writeJson({ error: "hidden" })`, body: latin1},
		{code: `await u.text(); u.writeBody(await u.arrayBuffer())`, body: latin1},
		{code: `await q.text(); u.writeBody("the other body")`, body: latin1},
		{code: `await u.text(); u.redirect("/login")`, body: latin1},
		{code: `u.writeBody(await u.arrayBuffer())`, body: latin1},
		{code: `new Request(q); q.writeBody("")`, body: latin1},
		{code: `u.writeBody(await u.formData())`, body: formWithFile, contentType: multipartType},
	} {
		code := prelude + `export async function responseModifier(ctx, u) { const q = ctx.request();` + tt.code + `}`
		r := post(tt.body)
		r.Header.Set("Content-Type", tt.contentType)
		vm := borrow(t, newPool(t, code, js.Limits{}))
		err := newScope(httptest.NewRecorder(), r).ResponseModifier(vm, &http.Response{
			StatusCode: http.StatusOK,
			Header:     r.Header.Clone(),
			Body:       io.NopCloser(strings.NewReader(tt.body)),
		})
		wantFailure(t, tt.code, err, tt.want)
	}
}
