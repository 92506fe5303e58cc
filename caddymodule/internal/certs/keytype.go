package certs

import (
	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/certmagic"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/private"
)

// DefaultToP256 makes the automation policies without a key type generate P-256 keys, as in Caddy's own builds. DGate
// links a later CertMagic, whose default P-384 makes the signature of each handshake several times slower.
//
// ctx is the provisioning context of an HTTP handler. By then, automatic HTTPS has added its policies, and no
// certificate is being obtained yet.
func (c *Config) DefaultToP256(ctx caddy.Context) {
	if c.hasDefaultKeyType || ctx.Value(caddyhttp.ServerCtxKey) == nil {
		return
	}
	app := c.tls()
	if app == nil || app.Automation == nil {
		return
	}

	c.hasDefaultKeyType = true
	for _, policy := range app.Automation.Policies {
		if policy.KeyType == "" {
			private.Config(policy).KeySource = certmagic.StandardKeyGenerator{KeyType: certmagic.P256}
		}
	}
}
