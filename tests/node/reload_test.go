package node

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

var reloads = flag.Int("reloads", 50, "how many times TestReloadsFailNoRequest reloads the configuration")

// reloading is a gateway, and a site that Caddy answers itself.
const reloading = `{
	admin {$ADMIN_ADDR}
	default_bind 127.0.0.1
	grace_period 5s
	dgate {
		storage memory
		tags {$ROUND}
	}
}

http://:{$SITE_PORT} {
	dgate
}

http://:{$HTTP_PORT} {
	respond "ok"
}
`

// badReloads are changes of the configuration that do not work.
var badReloads = [][2]string{
	{"storage memory", "storage persistent"},                        // cannot change: Provision
	{"storage memory", "storage memory\n\t\tresources no.yaml"},     // no such file: Provision
	{`respond "ok"`, "respond \"ok\"\n}\n:1 {\n\tbind 203.0.113.1"}, // cannot listen: Start
	{"storage memory", "storage memory\n\t\tcolour red"},            // no such option: the Caddyfile
}

// The configuration is replaced again and again, now and then by one that is refused, while requests
// and writes go on. No request fails, and nothing is left behind. With `-args -reloads 200` it takes
// minutes.
//
// A request fails if it is answered wrongly, or not even when it is sent again. That its connection
// ends without an answer happens to every site of Caddy: Linux resets what waits in the queue of the
// socket that is replaced, and Go's server closes connections whose request it has not read when it is
// told to shut down. The test counts that, on the gateway and on a site without it.
func TestReloadsFailNoRequest(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := &fixture.Gateway{Caddy: harness.New(t, reloading), T: t}
	g.Setenv("ROUND", "0")
	if err := g.Start(); err != nil {
		t.Fatal(err)
	}

	g.Service("up", nil, up.URL)
	g.Route("plain", "up", "", nil)
	g.Route("script", "up", `export const requestModifier = (ctx) => { ctx.set("seen", "yes") }
		export const responseModifier = (ctx) => { ctx.upstream().headers.set("X-Script", ctx.get("seen")) }`, nil)

	reloadUnderLoad(g, up.URL, 4)
	before := g.Footprint()
	reloadUnderLoad(g, up.URL, *reloads)
	if err := harness.Await(func() error {
		after := g.Footprint()
		// Connections to the upstream are kept for a while, with two goroutines each.
		if after.Goroutines > before.Goroutines+40 || after.Files > before.Files+20 || after.Heap > before.Heap+2<<20 {
			return fmt.Errorf("%+v, and %+v before", after, before)
		}
		return nil
	}); err != nil {
		t.Error(err)
	}

	t.Logf("before: %+v, after: %+v", before, g.Footprint())
}

// reloadUnderLoad reloads some times, each fourth time with a configuration that is refused.
func reloadUnderLoad(g *fixture.Gateway, upstream string, rounds int) {
	g.T.Helper()
	load := startLoad(g)
	load.Run(func(i int) error {
		return retryDropped(nil, func() error {
			return g.TryPut("service", "other", fields{"urls": []string{upstream}, "retries": i % 10})
		})
	})

	for round := 1; round <= rounds; round++ {
		tag := fmt.Sprint("round", round)
		text, bad := harness.Replace(reloading, "{$ROUND}", tag), round%4 == 0
		if bad {
			change := badReloads[round/4%len(badReloads)]
			text = harness.Replace(text, change[0], change[1])
		}

		err := retryDropped(nil, func() error { return g.LoadConfig(text) })
		switch {
		case (err != nil) != bad:
			g.T.Errorf("round %d, refused: %t, want %t: %v", round, err != nil, bad, err)
		case !bad:
			var answer *harness.Answer
			err := retryDropped(nil, func() (err error) { answer, err = harness.Get(g.Site + "/plain"); return err })
			if err != nil || !strings.Contains(answer.Body, fmt.Sprintf("%q", tag)) {
				g.T.Errorf("round %d is not in use: %v, %v", round, answer, err)
			}
		}
	}

	load.End()
}

// startLoad sends requests to the gateway and, as a control, to a site without it.
func startLoad(g *fixture.Gateway) *fixture.Load {
	l := fixture.NewLoad(g)
	kept, anew := &http.Client{Transport: new(http.Transport)}, &http.Client{
		Transport: &http.Transport{DisableKeepAlives: true},
	}

	for _, c := range []struct {
		name   string
		client *http.Client
		url    string
	}{
		{"the gateway, connections kept", kept, g.Site + "/plain?body=ok"},
		{"the gateway with a script, connections kept", kept, g.Site + "/script?body=ok"},
		{"the gateway", anew, g.Site + "/plain?body=ok"},
		{"the gateway with a script", anew, g.Site + "/script?body=ok"},
		{"Caddy alone, connections kept", kept, "http://127.0.0.1:" + g.Env()["HTTP_PORT"]},
		{"Caddy alone", anew, "http://127.0.0.1:" + g.Env()["HTTP_PORT"]},
	} {
		var all, lost atomic.Int64
		l.Run(func(int) error {
			all.Add(1)
			return retryDropped(&lost, func() error { return get(l, c.client, c.url) })
		})
		l.AtEnd = append(l.AtEnd, func() {
			g.T.Logf("%s: %d requests, %d connections lost", c.name, all.Load(), lost.Load())
		})
	}

	l.AtEnd = append(l.AtEnd, kept.CloseIdleConnections)
	return l
}

func get(l *fixture.Load, c *http.Client, url string) error {
	req, err := http.NewRequestWithContext(l.Ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}

	resp, err := c.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close() //nolint:errcheck // it has been read
	body, err := io.ReadAll(resp.Body)
	if err == nil && (resp.StatusCode != http.StatusOK || string(body) != "ok") {
		err = fmt.Errorf("%s: %d %q", url, resp.StatusCode, body)
	}

	return err
}

// retryDropped calls f again, but not for ever, while connections end without an answer; lost counts them
// if it is not nil.
func retryDropped(lost *atomic.Int64, f func() error) (err error) {
	for range 10 {
		err = f()
		if !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.EPIPE) && !errors.Is(err, io.EOF) &&
			(err == nil || !strings.Contains(err.Error(), "server closed idle connection")) {
			break
		}
		if lost != nil {
			lost.Add(1)
		}
	}
	return err
}
