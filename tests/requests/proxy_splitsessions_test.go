package requests

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

func TestSplitKeepsStickySessions(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)

	// An instance responds with its name, which begins with that of its service.
	instance := func(name string) string {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = fmt.Fprint(w, name)
		}))
		t.Cleanup(server.Close)
		return server.URL
	}
	putServices := func(policy fields) {
		for _, name := range []string{"old", "new"} {
			sticky := fields{"proxy": fields{"load_balancing": fields{"selection_policy": policy}}}
			g.Service(name, sticky, instance(name+"-1"), instance(name+"-2"))
		}
	}
	putSplit := func(entries ...fields) { g.Put("route", "r", fields{"paths": []string{"/r"}, "split": entries}) }
	share := func(service string, weight int) fields { return fields{"service": service, "weight": weight} }
	beginSession := func() (instance, cookie string) {
		got := g.Send("GET /r")
		cookie, _, _ = strings.Cut(got.Header.Get("Set-Cookie"), ";")
		return got.Body, cookie
	}

	cookies := map[string]string{} // by service
	for _, policy := range []fields{{"policy": "cookie", "name": "same"}, {"policy": "cookie"}} {
		putServices(policy)
		putSplit(share("old", 1), share("new", 1))

		sessions := map[string]int{}
		for range 20 {
			first, cookie := beginSession()
			service, _, _ := strings.Cut(first, "-")
			sessions[service]++
			cookies[service] = cookie
			for range 4 {
				if got := g.Send("GET /r Cookie=other=a;" + cookie).Body; got != first {
					t.Fatalf("with %v, a session moves to %s, want it to stay on %s", policy, got, first)
				}
			}
		}
		if n := sessions["new"]; n < 8 || n > 12 {
			t.Errorf("with %v, the new sessions go to %v, want about 10 for each service", policy, sessions)
		}
	}

	wantRequests := func(what, cookie, prefix string, least, most int) {
		t.Helper()
		n := 0
		for range 10 {
			if strings.HasPrefix(g.Send("GET /r Cookie="+cookie).Body, prefix) {
				n++
			}
		}
		if n < least || n > most {
			t.Errorf("%s: %s gets %d of 10 requests, want %d to %d", what, prefix, n, least, most)
		}
	}
	wantRequests("the first of two cookies", cookies["new"]+";"+cookies["old"], "new", 10, 10)
	wantRequests("the cookie of a replaced instance", "lb_default_new=gone", "new", 10, 10)

	putSplit(share("old", 1), share("new", 0))
	wantRequests("a weight of 0", cookies["new"], "old", 10, 10)

	putSplit(share("old", 1), fields{"weight": 1, "use": []fields{{"caddy": "respond busy 503"}}})
	wantRequests("an entry without a service", cookies["old"], "busy", 4, 6)
}
