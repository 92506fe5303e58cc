package hook_test

import (
	"net/http/httptest"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

func TestRequestHandlerResult(t *testing.T) {
	for code, want := range map[string]string{
		`return { hello: 1 }`:                     "requestHandler returned Object, which is not a Response",
		`s.headers.set("x-a", "1"); return "<p>"`: "requestHandler returned string",
		`return 404`:                              "requestHandler returned number",

		`s.status(202); return { stored: true }`:     "",
		`return s.headers.set("x-a", "1")`:           "",
		`return s.cookie("a", "b")`:                  "",
		`return q.method === "PUT" && s.status(201)`: "",
		`return null`: "",
	} {
		_, err := serve(t, newPool(t, handlerModule(code), js.Limits{}), get())
		wantFailure(t, code, err, want)
	}
}

func TestRequestModifierResult(t *testing.T) {
	for result, want := range map[string]string{
		`({ status: 403 })`:        "to reject the request, return new Response",
		`new Error("no")`:          "to reject the request, return new Response",
		`new Request("http://a/")`: "returned a Request, which has no effect",

		`ctx.user = { status: "active" }`: "",
		`ctx.request().path = "/b"`:       "",
		`false`:                           "",
		`ctx`:                             "",
	} {
		pool := newPool(t, `export const requestModifier = (ctx) => `+result, js.Limits{})
		_, err := newScope(httptest.NewRecorder(), get()).RequestModifier(borrow(t, pool))
		wantFailure(t, result, err, want)
	}
}
