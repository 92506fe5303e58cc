package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/acme"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// certificateSite gets the certificates of domains from an ACME server.
const certificateSite = `
https:// {
	tls {
		on_demand
		get_certificate dgate
		issuer acme {
			dir {$ACME_URL}
			trusted_roots {$ACME_ROOT}
		}
	}
	dgate
}
`

// The overview names each failing dependency with its error, until it works again.
func TestConsoleShowsFailingTasks(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	b := newBrowser(t)

	c := harness.New(t, harness.Replace(consoleFile, "\tdgate\n}\n\nhttp://:", `dgate {
		resolvers {$RESOLVER}
	}
	on_demand_tls {
		permission dgate
	}
	email ops@example.test
	skip_install_trust
}

http://:`)+certificateSite)

	httpPort, _ := strconv.Atoi(c.Env()["HTTP_PORT"])
	tlsPort, _ := strconv.Atoi(c.Env()["HTTPS_PORT"])
	ca := acme.Start(t, acme.Options{HTTPPort: httpPort, TLSPort: tlsPort})
	c.Setenv("ACME_URL", ca.URL)
	c.Setenv("ACME_ROOT", ca.RootFile)
	c.Setenv("RESOLVER", ca.DNSAddress)
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}

	for _, story := range []struct {
		name string
		test func(t *testing.T, c *harness.Caddy, p page)
	}{
		{"identity provider", tasksShowProvider},
		{"mirror", tasksShowMirror},
		{"discovery", func(t *testing.T, c *harness.Caddy, p page) { upstreamsShowDiscovery(t, c, p, ca) }},
		{"ACME", func(t *testing.T, c *harness.Caddy, p page) { tasksShowCertificate(t, c, p, ca) }},
	} {
		t.Run(story.name, func(t *testing.T) {
			story.test(t, c, openConsole(t, b, c.Site))
		})
	}
}

// startFailing starts a server that responds with 503 until repair is called, and then passes requests to working.
func startFailing(t *testing.T, working http.Handler) (url string, repair func()) {
	var repaired atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !repaired.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		working.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return server.URL, func() { repaired.Store(true) }
}

// seeFailing waits until the overview lists a failing task.
func (p page) seeFailing(subject, message string) {
	p.t.Helper()
	p.see(".tasks .entry-head", subject+"failing")
	p.see(".tasks .event > span", message)
	p.await(`!document.querySelector(".tasks").textContent.includes("None is failing")`)
}

func tasksShowProvider(t *testing.T, c *harness.Caddy, p page) {
	id := openid.New(t)
	inner, repair := startFailing(t, id.Config.Handler)
	put(t, c, "secret/default/login", fmt.Sprintf(`{"data": %q}`, openid.ClientSecret))
	put(t, c, "route/default/members", fmt.Sprintf(`{"paths": ["/members", "/oauth2/*"], "use": [
		{"oidc": {"issuer": %q, "internal_url": %q, "client_id": "shop", "secret": "login"}},
		{"caddy": "respond ok"}]}`, id.URL, inner))

	visit := harness.Request{URL: c.Site + "/members", Header: http.Header{"Accept": {"text/html"}}}
	g := fixture.Gateway{Caddy: c, T: t}
	g.Do(visit)
	p.seeFailing("OIDC discovery "+id.URL, "503")

	repair()
	g.Eventually(func() error {
		if got := g.Do(visit); got.Status != http.StatusSeeOther {
			return fmt.Errorf("got %s, want a redirect to the provider", got)
		}
		return nil
	})
	p.see(".tasks", "None is failing")
}

func tasksShowMirror(t *testing.T, c *harness.Caddy, p page) {
	url, repair := startFailing(t, http.NotFoundHandler())
	put(t, c, "service/default/main", `{"urls": ["`+harness.NewUpstream(t, "main", harness.HTTP).URL+`"]}`)
	put(t, c, "service/default/copy", `{"urls": ["`+url+`"]}`)
	put(t, c, "route/default/copied", `{"paths": ["/copied"], "service": "main",
		"use": [{"mirror": {"service": "copy"}}]}`)

	send(t, c, 1, "/copied", "", http.StatusOK)
	p.seeFailing("mirror copy", "503")

	repair()
	send(t, c, 1, "/copied", "", http.StatusOK)
	p.see(".tasks", "None is failing")
}

// A failure of discovery belongs to a service, so it is under Upstreams, also while the old addresses still work.
func upstreamsShowDiscovery(t *testing.T, c *harness.Caddy, p page, ca *acme.Server) {
	const host = "orders.test"
	url := harness.Replace(harness.NewUpstream(t, "orders", harness.HTTP).URL, "127.0.0.1", host)
	put(t, c, "service/default/orders", `{"urls": ["`+url+`"], "discovery": "dns"}`)
	put(t, c, "route/default/orders", `{"paths": ["/orders"], "service": "orders"}`)
	send(t, c, 1, "/orders", "", http.StatusOK)

	ca.DNS.AddDNSServFailRecord(host)
	p.see(".upstreams .entry", "discovery: lookup "+host)
	p.see(".upstreams .entry-head", "orders1 of 1 healthy")
	send(t, c, 1, "/orders", "", http.StatusOK)

	ca.DNS.DeleteDNSServFailRecord(host)
	p.see(".upstreams", "None is unhealthy")
}

func tasksShowCertificate(t *testing.T, c *harness.Caddy, p page, ca *acme.Server) {
	const refusal = "too many certificates already issued"
	ca.Refuse(func(string) *acme.Problem {
		return &acme.Problem{
			Type: "urn:ietf:params:acme:error:rateLimited", Detail: refusal, Status: http.StatusTooManyRequests,
		}
	})
	put(t, c, "domain/default/shop", `{"patterns": ["shop.test"], "prefetch": true}`)
	p.seeFailing("certificate shop.test", refusal)
	p.see(".tasks .event > span", "failed to prefetch a certificate: name shop.test, "+refusal)

	// A change of the domain ends the wait for the next attempt.
	ca.Refuse(nil)
	put(t, c, "domain/default/shop", `{"patterns": ["shop.test"], "prefetch": true, "tags": ["again"]}`)
	p.see(".tasks", "None is failing")
}
