package harness

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// RequireRacingMark makes a test fail if it reloads a Caddy without [mark.Racing]. Set it before [Main].
var RequireRacingMark bool

// checkRacingMark enforces [RequireRacingMark]. The log also shows reloads that did not go through [Caddy.Reload].
func (c *Caddy) checkRacingMark(t testing.TB) {
	_, isBenchmark := t.(*testing.B)
	if !RequireRacingMark || isBenchmark || mark.IsRacing(t) {
		return
	}
	if c.reloaded || strings.Contains(c.Log(), `"uri":"/load"`) {
		t.Error("this test reloads Caddy: begin it with mark.Racing(t), so that CI runs it with the race detector")
	}
}

// Reload runs `caddy reload`, and waits as [Caddy.ReloadWith] does. If the config is refused, the error has what the
// command said.
func (c *Caddy) Reload() error { return c.runReload() }

// ForceReload is [Caddy.Reload], even if the config has not changed.
func (c *Caddy) ForceReload() error { return c.runReload("--force") }

func (c *Caddy) runReload(flags ...string) error {
	c.reloaded = true
	ctx, cancel := patient()
	defer cancel()

	args := append([]string{"reload", "--config", c.Caddyfile, "--adapter", "caddyfile"}, flags...)
	return c.ReloadWith(func() error {
		if out, err := c.Command(ctx, "caddy", args...).CombinedOutput(); err != nil {
			return fmt.Errorf("caddy reload: %w:\n%s", err, out)
		}
		return nil
	})
}

// ReloadWith calls a function that reloads Caddy, and waits until the previous servers get no more requests.
//
// Caddy shuts those servers down in the background, sometimes after the reload has returned. Once that has begun,
// net/http closes a connection without responding to the request that it reads there. The client gets EOF, with or
// without DGate.
func (c *Caddy) ReloadWith(reload func() error) error {
	logOffset := len(c.Log())
	err := reload()

	// Caddy may have started servers before it refused the config, so wait after an error too.
	err = errors.Join(err, c.awaitPreviousAdmin(logOffset), c.awaitPreviousListeners())

	discardClosedConnections(c.Admin)
	discardClosedConnections(c.Site)
	return err
}

// awaitPreviousListeners waits until Caddy has only one socket at each address. During a reload, the previous and the
// new server both listen, and the kernel gives a new connection to either. The log does not show when that ends.
//
// It does not wait for the previous server's open requests, because tests keep streams open across reloads.
func (c *Caddy) awaitPreviousListeners() error {
	if !c.Running() {
		return nil
	}

	return Await(func() error {
		sockets, err := listeningSockets(c.PID())
		if err != nil {
			return err
		}

		for address, count := range sockets {
			if count > 1 {
				return fmt.Errorf("the previous server still listens at %s", address)
			}
		}
		return nil
	})
}

// discardClosedConnections rids [Client] of its idle connections to a previous server, whose end it may not have
// noticed yet. It would not repeat a POST or PUT that fails on one of them. CloseIdleConnections would disturb parallel
// tests.
//
// net/http repeats "OPTIONS *" until a connection works. Its server responds without calling a handler, so the request
// appears in no log or metric. The result does not matter: the new config may have moved the server.
func discardClosedConnections(serverURL string) {
	ctx, cancel := patient()
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, http.MethodOptions, serverURL, http.NoBody)
	if err != nil {
		return
	}
	req.URL.Opaque = "*"

	if resp, err := Client.Do(req); err == nil {
		_ = resp.Body.Close()
	}
}

// awaitPreviousAdmin waits for the end of the admin server that was replaced after an offset in the log.
//
// Caddy stops that server in the background, sometimes after `caddy reload` has exited. A request that
// reaches it just then ends in EOF, and net/http does not repeat a PUT. Only the log shows when the server
// is gone, so there is no wait if the Caddyfile redirects the log or omits the level INFO.
func (c *Caddy) awaitPreviousAdmin(logOffset int) error {
	return Await(func() error {
		_, since, replaced := strings.Cut(c.Log()[logOffset:], "admin endpoint started")
		stopped := strings.Contains(since, "stopped previous server")
		// After 10 seconds, Caddy no longer waits for open requests such as event streams.
		abandoned := strings.Contains(since, "stopping current admin endpoint")
		if replaced && !stopped && !abandoned {
			return errors.New("the previous admin server has not stopped")
		}
		return nil
	})
}
