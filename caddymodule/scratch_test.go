package caddymodule

import (
	"net/http"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"
	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/adminext/admintest"
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/scratch"
	"github.com/dgate-io/caddy-dgate/internal/auth/jwt"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/gateway/explain"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// newShopApp returns an app with a shop whose route runs a module.
func newShopApp(t *testing.T) *admintest.App {
	t.Helper()
	app := admintest.New(t)
	const ns = "shop"
	for _, object := range []resource.Object{
		&resource.Namespace{Name: ns},
		&resource.Service{Name: "stock", Namespace: ns, URLs: []string{"http://stock.example:8080/v1"}},
		&resource.Module{Name: "price", Namespace: ns, Payload: []byte(`export const requestHandler = () => {}`)},
		&resource.Module{Name: "tax", Namespace: ns, Payload: []byte(`export const tax = 1.2`)},
		&resource.Module{Name: "other", Namespace: ns, Payload: []byte(`export const other = 1`)},
		&resource.Route{
			Name:      "price",
			Namespace: ns,
			Paths:     []string{"/price/{id}"},
			Methods:   []string{"GET"},
			Modules:   []string{"price", "tax"},
		},
		&resource.Module{Name: "step", Namespace: ns, Payload: []byte(`export const requestModifier = () => {}`)},
		&resource.Service{
			Name:      "test",
			Namespace: ns,
			URLs:      []string{"http://stock.example"},
			Use:       []byte(`[{"module":"step","options":{"n":7}}]`),
		},
		&resource.Collection{Name: "articles", Namespace: ns},
		&resource.Document{ID: "7", Collection: "articles", Namespace: ns, Data: []byte(`{"net":10}`)},
		&resource.Secret{Name: "token", Namespace: ns, Data: "s3cret"},
	} {
		if _, err := app.Writer().Apply(t.Context(), change.Change{Object: object}); err != nil {
			t.Fatal(err)
		}
	}

	return app
}

func TestRun(t *testing.T) {
	app := newShopApp(t)
	for name, tt := range map[string]struct {
		module, code, url, upstream string
		status                      int
		body                        string
		own                         bool
		sent, lines                 []string
	}{
		"with what is stored": {
			module: "price", url: "/price/7", status: http.StatusOK, body: "12 token",
			code: `import { tax } from "tax"; import { getDocument, addDocument } from "dgate/state"; import { getSecret } from "dgate/secret";
export const requestHandler = async (ctx) => {
	const article = await getDocument(ctx.pathParam("id"), "articles");
	await addDocument({ id: "8", collection: "articles", data: {} });
	console.warn("tax", tax);
	ctx.response().send(article.data.net * tax + " " + getSecret("token"));
}`,
			lines: []string{"warn price tax 1.2"},
		},
		"another path": {
			module: "price",
			url:    "/prices",
			status: http.StatusNotFound,
			code:   `export const requestHandler = () => {}`,
		},
		"without a route": {
			module: "new", url: "https://shop.example/a?b=c", status: http.StatusOK,
			body: `"url": "http://upstream.test/a?b=c"`, own: true,
			code: `import { other } from "other"; export const requestModifier = (ctx) => { console.log(other) }`,
			sent: []string{"GET http://upstream.test/a?b=c"}, lines: []string{"info new 1"},
		},
		"a step of a service named like the generated one": {
			module: "step", url: "/a", status: http.StatusOK, own: true,
			code: `export const requestModifier = (ctx) => { console.log(ctx.options.n) }`,
			sent: []string{"GET http://upstream.test/a"}, lines: []string{"info step 7"},
		},
		"fetch": {
			module: "new", url: "/", upstream: `{"left": 3}`, status: http.StatusOK, body: "3", own: true,
			code: `export const requestHandler = async (ctx) => ctx.response().send(String((await (await fetch("https://api.example/stock")).json()).left))`,
			sent: []string{"GET https://api.example/stock"},
		},
		"a scheduled job": {
			module: "new", url: "/", status: http.StatusOK, own: true,
			code:  `export const scheduled = () => { throw new Error("broken") }`,
			sent:  []string{"GET http://upstream.test/"},
			lines: []string{"warn  Run sends a request, and does not call scheduled; to run a job, use dgate-cli schedule run"},
		},
		"a scheduled Worker": {
			module: "new", url: "/", status: http.StatusOK, own: true,
			code:  `export default { scheduled() { throw new Error("broken") } }`,
			sent:  []string{"GET http://upstream.test/"},
			lines: []string{"warn  Run sends a request, and does not call scheduled; to run a job, use dgate-cli schedule run"},
		},
		"a failure": {
			module: "price", url: "/price/7", status: http.StatusInternalServerError,
			code: "export const requestHandler = () => {\n\tnothing.at.all }",
			lines: []string{
				"error price a hook failed: price.ts:2:2: requestHandler: ReferenceError: nothing is not defined",
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			before := app.Store.DB().Hash()
			answer, err := scratch.Run(t.Context(), app.Store.DB(), adminext.ModuleTest{
				Module:  &resource.Module{Name: tt.module, Namespace: "shop", Payload: []byte(tt.code)},
				Request: explain.Request{Method: "GET", URL: tt.url}, Upstream: tt.upstream,
			})
			if err != nil {
				t.Fatal(err)
			}

			if answer.Status != tt.status {
				t.Errorf("running GET %s: status %d, want %d: %+v", tt.url, answer.Status, tt.status, answer)
			}
			if !strings.Contains(answer.Body, tt.body) {
				t.Errorf("running GET %s: body %q, want it to contain %q", tt.url, answer.Body, tt.body)
			}
			if answer.OwnRoute != tt.own {
				t.Errorf("running GET %s: OwnRoute = %t, want %t", tt.url, answer.OwnRoute, tt.own)
			}
			if answer.Took == 0 {
				t.Errorf("running GET %s: Took = 0, want the run's duration", tt.url)
			}

			var lines []string
			for _, l := range answer.Lines {
				lines = append(lines, strings.TrimSpace(l.Level+" "+l.Module+" "+l.Text))
			}
			if diff := cmp.Diff(append([]string{}, tt.sent...), answer.Sent); diff != "" {
				t.Errorf("sent (-want +got):\n%s", diff)
			}
			if diff := cmp.Diff(tt.lines, lines); diff != "" {
				t.Errorf("lines (-want +got):\n%s", diff)
			}
			if app.Store.DB().Hash() != before {
				t.Error("the run changed the store, want it untouched")
			}
		})
	}
}

func TestRunReportsBadInputAndFailedHooks(t *testing.T) {
	app := newShopApp(t)
	run := func(code, url string) (*adminext.ModuleTestResult, error) {
		return scratch.Run(t.Context(), app.Store.DB(), adminext.ModuleTest{
			Module:  &resource.Module{Name: "price", Namespace: "shop", Payload: []byte(code)},
			Request: explain.Request{Method: "GET", URL: url},
		})
	}
	if _, err := run("const a = ;", "/price/7"); err == nil ||
		!strings.Contains(err.Error(), `price.ts:1:11: Unexpected ";"`) {
		t.Errorf(`running invalid syntax: error %v, want Unexpected ";" at price.ts:1:11`, err)
	}

	if _, err := run("", "ftp://a"); resource.CodeOf(err) != resource.BadRequest {
		t.Errorf("running with an ftp URL: error %v, want BadRequest", err)
	}

	a, err := run("export const requestHandler = (ctx) => { ctx.response().send('a'); nothing() }", "/price/7")
	switch {
	case err != nil:
		t.Errorf("running a hook that throws after sending: %v, want a result", err)
	case !a.Broken:
		t.Errorf("a hook that throws after sending gave %+v, want Broken", a)
	case !strings.Contains(a.Reason+a.Lines[0].Text, "price.ts:1:68: requestHandler: ReferenceError"):
		t.Errorf("a hook that throws after sending gave %+v, want its ReferenceError at price.ts:1:68", a)
	}

	a, err = run("export const requestHandler = () => { for (;;); }", "/price/7")
	if err != nil {
		t.Fatalf("running an endless hook: %v, want a result", err)
	}
	if !strings.Contains(a.Reason, "exceeded the CPU limit") {
		t.Errorf("an endless hook gave %+v, want the CPU limit as the reason", a)
	}
}

// A test run has neither the real secrets nor an identity provider, and still reaches a module behind guards.
func TestRunBehindGuards(t *testing.T) {
	const secret = "the real secret of the shop, which is long enough"
	bearer := func(audience string) string {
		token, err := jwt.Sign(
			[]byte(`{"sub":"ada","iss":"https://id.example","exp":9999999999,"aud":"`+audience+`"}`),
			[]byte(secret),
			jose.HS256,
		)
		if err != nil {
			t.Fatal(err)
		}
		return token
	}

	valid := "Authorization: Bearer " + bearer("shop")
	withSecret := `{"jwt":{"secret":"sign","audience":"shop","headers":{"X-User":"sub"}}}`
	const oidc = `{"oidc":{"issuer":"https://id.example","client_id":"shop","secret":"sign"}}`
	for name, tt := range map[string]struct {
		step, header string
		skip         bool
		status       int
		body         string
	}{
		"secret":   {step: withSecret, header: valid, status: http.StatusOK, body: `"X-User": "ada"`},
		"no token": {step: withSecret, header: "Accept: */*", status: http.StatusUnauthorized},
		"other audience": {
			step: withSecret, header: "Authorization: Bearer " + bearer("bank"), status: http.StatusUnauthorized,
		},
		"issuer": {
			step: `{"jwt":{"issuer":"https://id.example","audience":"shop"}}`, header: valid, status: http.StatusOK,
		},
		"cookie": {
			step:   `{"jwt":{"jwks":"https://id.example/keys","audience":"shop","cookie":"t"}}`,
			header: "Cookie: t=" + bearer("shop"),
			status: http.StatusOK,
		},
		"alternative": {
			step: `{"auth":{"any":[{"key-auth":{}},` + withSecret + `]}}`, header: valid, status: http.StatusOK,
		},
		"skipped": {
			step:   oidc + `,{"ip":{"allow":"10.9.9.9"}},{"caddy":"request_header X-Kept yes"}`,
			header: "Accept: */*",
			skip:   true,
			status: http.StatusOK,
			body:   `"X-Kept": "yes"`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			app := newShopApp(t)
			module := &resource.Module{
				Name:      "guarded",
				Namespace: "shop",
				Payload: []byte(
					`import { getSecret } from "dgate/secret"; export const requestModifier = () => console.log(getSecret("sign"))`,
				),
			}
			if _, err := app.Writer().Apply(t.Context(),
				change.Change{Object: module},
				change.Change{Object: &resource.Secret{Name: "sign", Namespace: "shop", Data: secret}},
				change.Change{
					Object: &resource.Service{
						Name:              "mtls",
						Namespace:         "shop",
						URLs:              []string{"https://stock.example"},
						ClientCertificate: "sign",
					},
				},
				change.Change{
					Object: &resource.Route{
						Name:      "guarded",
						Namespace: "shop",
						Paths:     []string{"/guarded"},
						Service:   "mtls",
						Modules:   []string{"guarded"},
						Use:       []byte("[" + tt.step + "]"),
					},
				},
			); err != nil {
				t.Fatal(err)
			}

			got, err := scratch.Run(t.Context(), app.Store.DB(), adminext.ModuleTest{
				Module: module, SkipGuards: tt.skip,
				Request: explain.Request{Method: "GET", URL: "/guarded", Headers: []string{tt.header}},
			})
			if err != nil {
				t.Fatalf("running GET /guarded: %v", err)
			}
			if got.Status != tt.status {
				t.Fatalf("running GET /guarded: status %d, want %d: %+v", got.Status, tt.status, got)
			}
			if !strings.Contains(got.Body, tt.body) {
				t.Fatalf("running GET /guarded: body %q, want it to contain %q", got.Body, tt.body)
			}

			if tt.status != http.StatusOK {
				return
			}
			if len(got.Lines) != 1 || got.Lines[0].Text != "sign" {
				t.Errorf(`the module logged %+v, want only "sign", the secret's name in place of its value`, got.Lines)
			}
		})
	}
}

func TestRunWithDenyByDefault(t *testing.T) {
	app := newShopApp(t)
	if _, err := app.Writer().Apply(t.Context(), change.Change{
		Object: &resource.Namespace{Name: "shop", DenyByDefault: true},
	}); err != nil {
		t.Fatal(err)
	}

	for _, tt := range []struct {
		module string
		skip   bool
		want   int
	}{{"new", false, http.StatusOK}, {"price", false, http.StatusForbidden}, {"price", true, http.StatusOK}} {
		result, err := scratch.Run(t.Context(), app.Store.DB(), adminext.ModuleTest{
			Module: &resource.Module{
				Name:      tt.module,
				Namespace: "shop",
				Payload:   []byte(`export const requestHandler = () => new Response("ok")`),
			},
			Request: explain.Request{Method: "GET", URL: "/price/7"}, SkipGuards: tt.skip,
		})
		switch {
		case err != nil:
			t.Errorf("running %s with SkipGuards %t: %v", tt.module, tt.skip, err)
		case result.Status != tt.want:
			t.Errorf("running %s with SkipGuards %t gave %+v, want status %d", tt.module, tt.skip, result, tt.want)
		}
	}
}

// The hook runs before the module has a route, and also if the guards of its route are skipped.
func TestRunAuthenticate(t *testing.T) {
	app := newShopApp(t)
	module := &resource.Module{
		Name:      "login",
		Namespace: "shop",
		Payload:   []byte(`export const authenticate = () => false`),
	}

	wantRejection := func() {
		t.Helper()
		result, err := scratch.Run(t.Context(), app.Store.DB(), adminext.ModuleTest{
			Module: module, Request: explain.Request{Method: "GET", URL: "/me"}, SkipGuards: true,
		})
		if err != nil || result.Status != http.StatusUnauthorized {
			t.Errorf("running an authenticate hook that returns false = %+v, %v, want status 401", result, err)
		}
	}

	wantRejection()
	if _, err := app.Writer().Apply(t.Context(), change.Change{Object: module}, change.Change{Object: &resource.Route{
		Name: "me", Namespace: "shop", Paths: []string{"/me"}, Use: []byte(`[{"authenticate": {"module": "login"}}]`),
	}}); err != nil {
		t.Fatal(err)
	}

	wantRejection()
}
