package tests

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// One node reports the use of a key on another, which has restarted since. A new value starts as unused.
func TestKeyUseOfCluster(t *testing.T) {
	t.Parallel()
	nodes := formCluster(t, certificateNode+"http://:{$SITE_PORT} {\ndgate\n}\n")
	a, c := &gateway{nodes[0], t}, &gateway{nodes[2], t}
	c.eventually(func() error { return c.tryPut("consumer", "any", fields{}) })
	c.route("r", "", `export const requestHandler = () => {}`, use(with("key-auth", fields{})))
	key, began := c.consumer("ada"), time.Now().Truncate(time.Second)
	await := func(used bool) {
		t.Helper()
		a.eventually(func() error {
			got := queryStats[traffic.KeyUses](a, "/keys?consumer=ada")
			if len(got.Keys) != 1 || len(got.Missing) > 0 || got.Keys[0].LastUsed.Before(began) == used {
				return fmt.Errorf("want used %t: %+v", used, got)
			}
			return nil
		})
	}
	await(false)
	c.do(harness.Request{URL: "/r", Header: http.Header{"X-Api-Key": {key}}})
	if err := c.Restart(); err != nil {
		t.Fatal(err)
	}
	await(true)
	a.eventually(func() error { return a.tryPut("key", "ada", fields{"consumer": "ada", "value": key + "-new"}) })
	await(false)
}

func TestExpiredKeyBelongsToConsumer(t *testing.T) {
	t.Parallel()
	g := startGateway(t, caddyfile)
	const handler = `export const requestHandler = () => {}`
	g.route("one", "", handler, use(with("key-auth", fields{})))
	g.route("any", "", handler, use(with("auth", fields{"any": []fields{{"key-auth": fields{}}}})))
	key := g.consumer("ada")
	g.put("key", "ada", fields{"consumer": "ada", "value": key, "expiresAt": "2020-01-01T00:00:00Z"})
	for _, path := range []string{"/one", "/any"} {
		g.do(harness.Request{URL: path, Header: http.Header{"X-Api-Key": {key}}})
	}
	g.awaitFailures("consumer=ada&status=401", 2)
	if keys := queryStats[traffic.KeyUses](g, "/keys").Keys; len(keys) != 1 || !keys[0].LastUsed.IsZero() {
		t.Errorf("an expired key counts as used: %+v", keys)
	}
}
