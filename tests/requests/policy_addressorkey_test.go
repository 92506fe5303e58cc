package requests

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestEitherAddressOrKeyAdmitsRequest(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, harness.Replace(
		fixture.Caddyfile, "\tdgate {\n", "servers {\ntrusted_proxies static 127.0.0.1\n}\n\tdgate {\n",
	))

	g.SetNamespace(`"denyByDefault": true`)
	g.On("/reports", fixture.Use(
		fields{"ip": fields{"allow": "10.0.0.0/8"}, "when": "client_ip('10.0.0.0/8')"},
		fields{"key-auth": fields{}, "when": "!client_ip('10.0.0.0/8')"},
	))

	g.Expect(`
		200 GET /reports X-Forwarded-For=10.0.0.1
		200 GET /reports key
		401 GET /reports`)
}
