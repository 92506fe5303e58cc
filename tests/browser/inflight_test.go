package browser

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

func TestRequestsInFlight(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)
	up := harness.NewUpstream(t, "up", harness.HTTP)
	put(t, c, "service/default/app", `{"urls": ["`+up.URL+`"]}`)
	put(t, c, "route/default/reports", `{"paths": ["/reports"], "service": "app"}`)
	put(t, c, "route/default/orders", `{"paths": ["/orders"], "service": "app",
		"use": [{"rate-limit": {"limit": 3, "window": "24h"}}]}`)
	send(t, c, 3, "/orders", "", http.StatusOK)
	send(t, c, 1, "/orders", "", http.StatusTooManyRequests)

	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	for range 7 {
		go func() { _, _ = harness.Do(ctx, harness.Request{URL: c.Site + "/reports?delay=1h"}) }()
	}

	if err := harness.Await(func() error {
		if up.Requests() < 3+7 {
			return fmt.Errorf("%d requests have arrived", up.Requests())
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}

	p := openConsole(t, b, c.Site)
	p.texts(".in-flight-routes li > *", "reports|7")
	p.press(".in-flight-routes a", "reports")
	const ofRoute = `[aria-label="This route"] dd`
	p.texts(ofRoute, "0|0|0|7")

	// The upstream has served all that it got, but a quarter of the route's requests have failed.
	p.show("#/route/default/orders")
	p.see(ofRoute, "1 (25")
}

// A gateway that has served 30 requests a minute for three minutes does not show the average of an hour.
func TestRateAfterStart(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)
	put(t, c, "route/default/home", `{"paths": ["/"], "use": [{"caddy": "respond ok"}]}`)
	p := openConsole(t, b, c.Site)

	// It has started during the first of these minutes, and the last is not over.
	p.run(fmt.Sprintf(`{
		const real = fetch;
		window.fetch = async (url, options) => {
			const response = await real(url, options);
			if (!/stats\?.*step=1m/.test(url)) return response;
			const body = await response.json();
			body.data.points.slice(-4).forEach((point, i) => point.requests = [7, 30, 30, 12][i]);
			body.data.step = %d;
			return Response.json(body);
		};
		document.dispatchEvent(new Event("visibilitychange"));
		"";
	}`, time.Minute))

	p.see(".totals", "30 per minute since")
}
