package script_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/js"
)

// An answer that a script has not made to its end never looks whole, whichever protocol it goes by.
func TestUnfinishedResponseNeverLooksComplete(t *testing.T) {
	t.Parallel()
	handler := func(body string) string {
		return `const later = () => new Promise(done => setTimeout(done, 1));
			export const requestHandler = async (ctx) => { const r = ctx.response(); ` + body + ` }`
	}

	tests := map[string]struct {
		code   string
		limits js.Limits
		whole  bool
	}{
		"throws between two sends": {
			code: handler(`r.send("1"); await later(); r.send("2"); await later(); throw new Error("x")`),
		},
		"throws at once": {code: handler(`r.send("1"); throw new Error("x")`)},
		"computes for too long": {
			code: handler(`r.send("1"); await later(); for (;;);`), limits: js.Limits{CPU: 50 * time.Millisecond},
		},
		"waits for too long": {
			code:   handler(`r.send("1"); await new Promise(done => setTimeout(done, 1e6))`),
			limits: js.Limits{Timeout: 2 * time.Second},
		},
		"a second JSON is to come": {code: handler(`r.json(1); r.json(2); throw new Error("x")`)},
		"errorHandler throws": {
			code: `export const requestModifier = () => { throw 1 }; export const errorHandler = (ctx) => { ctx.response().send("1"); throw 2 }`,
		},
		"requestModifier throws": {
			code: `export const requestModifier = (ctx) => { ctx.response().send("1"); throw 1 }`,
		},
		"throws after all of it":    {code: handler(`r.json({ a: 1 }); throw new Error("x")`), whole: true},
		"throws after its end":      {code: handler(`r.send("1"); r.end(); throw new Error("x")`), whole: true},
		"throws after no content":   {code: handler(`r.status(204).send(); throw new Error("x")`), whole: true},
		"throws after a redirect":   {code: handler(`r.redirect("/a"); throw new Error("x")`), whole: true},
		"nothing goes wrong at all": {code: handler(`r.send("1"); await later(); r.send("2")`), whole: true},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			site := newSite(t, tt.code, tt.limits)
			for _, protocol := range []string{"HTTP/1.1", "HTTP/2.0"} {
				srv := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if err := site.Serve(w, r, "192.0.2.1", new(script.Record), respondWith("next")); err != nil {
						t.Errorf("%s: %v", protocol, err)
					}
				}))

				srv.EnableHTTP2 = protocol == "HTTP/2.0"
				srv.StartTLS()
				t.Cleanup(srv.Close)
				client := srv.Client()
				client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
				resp, err := client.Get(srv.URL)
				if err == nil {
					_, err = io.ReadAll(resp.Body)
					_ = resp.Body.Close()
					if resp.Proto != protocol {
						t.Errorf("%s, want %s", resp.Proto, protocol)
					}
				}

				if whole := err == nil; whole != tt.whole {
					t.Errorf("%s: whole is %t (%v), want %t", protocol, whole, err, tt.whole)
				}
			}
		})
	}
}
