package caddymodule

import (
	"testing"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddytls"
	"github.com/caddyserver/certmagic"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/private"
)

// A new version of Caddy may have other private fields. The error names the one that is gone.
func TestMissingPrivateFieldIsNamed(t *testing.T) {
	if err := private.Check(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := caddy.NewContext(caddy.Context{Context: t.Context()})
	defer cancel()
	if admin := private.AdminConfig(ctx); admin.Listen != "" {
		t.Errorf("caddy.Context.cfg: without a configuration, the admin endpoint listens at %s", admin.Listen)
	}

	app := &caddytls.TLS{Automation: &caddytls.AutomationConfig{OnDemand: new(caddytls.OnDemandConfig)}}
	if private.HasPermission(app) {
		t.Error("caddytls.OnDemandConfig.permission: there is a permission module")
	}
	issuer := new(caddytls.ACMEIssuer)
	if private.Client(issuer) != nil {
		t.Error("caddytls.ACMEIssuer.issuer: one that nobody has configured has a client")
	}

	issuer.SetConfig(certmagic.NewDefault())
	if private.Client(issuer) == nil {
		t.Error("certmagic.ACMEIssuer.httpClient: there is no client")
	}
	if private.IsManaged(certmagic.Certificate{}) {
		t.Error("certmagic.Certificate.managed: a certificate that nobody has obtained is managed")
	}
	if private.Config(new(caddytls.AutomationPolicy)) != nil {
		t.Error("caddytls.AutomationPolicy.magic: one that nobody has provisioned has a configuration")
	}
	if private.Cache(certmagic.NewDefault()) == nil {
		t.Error("certmagic.Config.certCache: there is no cache")
	}
}
