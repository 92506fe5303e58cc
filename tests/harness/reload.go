package harness

import (
	"errors"
	"fmt"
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

// Reload runs `caddy reload`, and waits until the previous admin server has stopped. If the config is
// refused, the error has what the command said.
func (c *Caddy) Reload() error {
	c.reloaded = true
	ctx, cancel := patient()
	defer cancel()
	logOffset := len(c.Log())
	cmd := c.Command(ctx, "caddy", "reload", "--config", c.Caddyfile, "--adapter", "caddyfile")
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("caddy reload: %w:\n%s", err, out)
	}

	// Caddy may have replaced the admin server before it refused the config.
	err = errors.Join(err, c.awaitPreviousAdmin(logOffset))

	// Client may not have noticed yet that its idle connections to that server are closed. A GET discards
	// them, because net/http repeats it until a connection works. CloseIdleConnections would disturb parallel
	// tests. The result does not matter: the new config may have moved the endpoint.
	_, _ = Get(c.Admin + "/config/admin")
	return err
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
