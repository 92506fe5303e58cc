package script_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// handleOnce runs statements in a handler, where "input" is the client's "s3cret". It returns the events, and the
// reason if the handler has failed.
func handleOnce(t *testing.T, statements string) (events []event.Event, reason string) {
	t.Helper()
	deps := host.Deps{Fetch: fetch.New(fetch.Options{})}
	rt := script.NewRuntime(js.Options{Modules: host.Modules(deps), Globals: host.Globals(deps)})
	rt.Configure(script.Options{Logger: zap.NewNop()})
	modules := []*resource.Module{{Name: "main", Payload: []byte(`export const requestHandler = async (ctx) => {
		const input = ctx.request().path.slice(1); ` + statements + `; return new Response("") }`)}}
	site, err := rt.NewSite(t.Context(), script.SiteOptions{Modules: modules, Limits: js.Limits{CPU: time.Minute}})
	if err != nil {
		t.Fatal(err)
	}
	defer site.Close()

	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/s3cret", nil)
	err = site.Serve(httptest.NewRecorder(), r, "192.0.2.1", new(script.Record), nil)
	if failed, ok := errors.AsType[*js.Error](err); ok {
		reason = script.SafeReason(failed, modules)
	}
	return rt.Events.Events(), reason
}

func TestUnawaitedWorkIsAnEvent(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	call := `fetch("` + server.URL + `")`
	for code, want := range map[string]string{
		call: "was canceled",
		`[1].forEach(async () => { throw Error("bad row " + input) })`:                   "Error: bad row …",
		`await new Promise((done) => setTimeout(() => { done(); throw Error("tick") }))`: "Error: tick",
	} {
		if events, _ := handleOnce(t, code); len(events) != 1 || !strings.HasSuffix(events[0].Message, want) {
			t.Errorf("%s: got %v, want %s", code, events, want)
		}
	}

	for _, code := range []string{"await " + call, `Promise.reject(1); throw Error("reported anyway")`} {
		if events, _ := handleOnce(t, code); len(events) > 0 {
			t.Errorf("%s: got %v", code, events)
		}
	}
}

func TestReasonsOfFetch(t *testing.T) {
	loop := httptest.NewServer(http.RedirectHandler("/s3cret", http.StatusFound))
	defer loop.Close()
	secure := httptest.NewTLSServer(http.NotFoundHandler())
	defer secure.Close()
	misnamed := strings.Replace(secure.URL, "127.0.0.1", "localhost", 1)

	for code, want := range map[string]string{
		`await fetch("` + loop.URL + `")`:          "stopped after 20 redirects",
		`await fetch("` + misnamed + `/" + input)`: "x509: ",
		`await fetch(input)`:                       "expected an absolute one",
		`new Response("", { status: input })`:      "NaN is not a status",
		`Response.redirect("/", input)`:            "Response.redirect",
	} {
		if _, got := handleOnce(t, code); !strings.Contains(got, want) || strings.Contains(got, "s3cret") {
			t.Errorf("%s: got %q, want %s", code, got, want)
		}
	}
}
