package tests

import (
	"strings"
	"testing"
)

func TestAddressOrKey(t *testing.T) {
	t.Parallel()
	g := startWithKey(t, strings.Replace(
		caddyfile, "\tdgate {\n", "servers {\ntrusted_proxies static 127.0.0.1\n}\n\tdgate {\n", 1,
	))
	g.setNamespace(`"denyByDefault": true`)
	g.on("/reports", use(
		fields{"ip": fields{"allow": "10.0.0.0/8"}, "when": "client_ip('10.0.0.0/8')"},
		fields{"key-auth": fields{}, "when": "!client_ip('10.0.0.0/8')"},
	))
	g.expect(`
		200 GET /reports X-Forwarded-For=10.0.0.1
		200 GET /reports key
		401 GET /reports`)
}
