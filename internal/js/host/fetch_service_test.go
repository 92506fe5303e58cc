package host_test

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/dgate"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/hosttest"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
)

// Where scripts may connect to does not matter for a service, as its URLs are not theirs. It does when the
// service redirects elsewhere.
func TestServiceWithoutConnections(t *testing.T) {
	client := fetch.New(fetch.Options{Policy: fetch.Off})
	srv, nobody := startFetchServer(t), ports.Free(t)
	base, err := url.Parse(srv.URL)
	if err != nil {
		t.Fatal(err)
	}

	client.Services = func(_ context.Context, namespace, name string) (*url.URL, http.RoundTripper, error) {
		if namespace != "ns" || name != "s" {
			return nil, nil, errors.New("unknown")
		}
		return base, srv.Client().Transport, nil
	}

	host := fetchHostFor(t, client, srv)
	host.Namespace, host.Prelude = "ns", `import { service } from "dgate"; const { fetch } = service("s");`
	host.Modules = []js.Module{dgate.Module(nil, client.Service())}
	host.Run(t, map[string]hosttest.Case{
		"a service":  {Code: `return (await fetch("/two")).text()`, Want: `"ab"`},
		"redirected": {Code: `return (await fetch("/redirect")).redirected`, Want: `true`},
		"sent away": {
			Code: `await fetch("/away?to=` + nobody + `")`,
			Err:  "TypeError: dial tcp " + nobody + ": fetch: connections are disabled on this server",
		},
		"another": {Code: `await service("x").fetch("/")`, Err: `TypeError: service("x").fetch: unknown`},
		"after many other names": {
			Code: `for (let i = 0; i < 100; i++) service("x" + i); await service("x99").fetch("/")`,
			Err:  `TypeError: service("x99").fetch: unknown`,
		},
		"a Request keeps its headers": {
			Code: `const request = new Request("http://a.example/two", { headers: { Te: "trailers" } });
				await (await fetch(request)).text();
				return [...request.headers]`,
			Want: `[["te","trailers"]]`,
		},
		"no name": {
			Code: `service()`, Err: "TypeError: service: expected the name of a service, a string, got undefined",
		},
		"not by itself": {
			Code: `await globalThis.fetch("` + srv.URL + `/two")`,
			Err:  "Error: fetch: connections are disabled on this server",
		},
	})
}
