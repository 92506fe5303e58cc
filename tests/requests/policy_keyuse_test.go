package requests

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// One node reports the use of a key on another, which has restarted since. A new value starts as unused.
func TestKeyUseOfCluster(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	nodes := fixture.FormCluster(t, fixture.CertificateNode+"http://:{$SITE_PORT} {\ndgate\n}\n")
	a, c := &fixture.Gateway{Caddy: nodes[0], T: t}, &fixture.Gateway{Caddy: nodes[2], T: t}
	c.Eventually(func() error { return c.TryPut("consumer", "any", fields{}) })
	c.Route("r", "", `export const requestHandler = () => {}`, fixture.Use(fixture.With("key-auth", fields{})))

	key, began := c.Consumer("ada"), time.Now().Truncate(time.Second)
	await := func(used bool) {
		t.Helper()
		a.Eventually(func() error {
			got := fixture.QueryStats[traffic.KeyUses](a, "/keys?consumer=ada")
			if len(got.Keys) != 1 || len(got.Missing) > 0 || got.Keys[0].LastUsed.Before(began) == used {
				return fmt.Errorf("want used %t: %+v", used, got)
			}
			return nil
		})
	}

	await(false)
	c.Do(harness.Request{URL: "/r", Header: http.Header{"X-Api-Key": {key}}})
	if err := c.Restart(); err != nil {
		t.Fatal(err)
	}

	await(true)
	a.Eventually(func() error { return a.TryPut("key", "ada", fields{"consumer": "ada", "value": key + "-new"}) })
	await(false)
}

func TestExpiredKeyBelongsToConsumer(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	const handler = `export const requestHandler = () => {}`
	g.Route("one", "", handler, fixture.Use(fixture.With("key-auth", fields{})))
	g.Route("any", "", handler, fixture.Use(fixture.With("auth", fields{"any": []fields{{"key-auth": fields{}}}})))

	key := g.Consumer("ada")
	g.Put("key", "ada", fields{"consumer": "ada", "value": key, "expiresAt": "2020-01-01T00:00:00Z"})
	for _, path := range []string{"/one", "/any"} {
		g.Do(harness.Request{URL: path, Header: http.Header{"X-Api-Key": {key}}})
	}

	g.AwaitFailures("consumer=ada&status=401", 2)
	if keys := fixture.QueryStats[traffic.KeyUses](g, "/keys").Keys; len(keys) != 1 || !keys[0].LastUsed.IsZero() {
		t.Errorf("an expired key counts as used: %+v", keys)
	}
}
