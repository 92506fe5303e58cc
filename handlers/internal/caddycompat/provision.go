// Package caddycompat works around the global state of Caddy's reverse proxy, which is not made for
// proxies that come and go without a reload. It also reaches unexported fields of Caddy's HTTP app.
package caddycompat

import (
	"errors"
	"sync"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"

	"github.com/dgate-io/caddy-dgate/handlers/internal/redact"
)

// provisioningMu serializes the provisioning of reverse proxies, during which Caddy writes package variables, including
// the gauge of upstream health that healthMetric wraps.
//
//nolint:gochecknoglobals // they guard Caddy's globals
var (
	provisioningMu sync.Mutex
	healthMetric   upstreamHealth
)

// Provision provisions a reverse proxy and redacts its log.
func Provision(ctx caddy.Context, h *reverseproxy.Handler) error {
	provisioningMu.Lock()
	defer provisioningMu.Unlock()

	err := errors.Join(h.Provision(ctx), redact.WrapProxyLogger(h))
	healthMetric.findGauge(ctx.GetMetricsRegistry())
	return err
}

// ProvisionService provisions the reverse proxy of a service, and preserves the health metric of other proxies.
func ProvisionService(ctx caddy.Context, h *reverseproxy.Handler) error {
	return errors.Join(ProvisionAny(ctx, h), redact.WrapProxyLogger(h))
}

// ProvisionAny provisions a handler that may contain reverse proxies, and preserves the health metric of other
// proxies.
func ProvisionAny(ctx caddy.Context, h caddy.Provisioner) error {
	provisioningMu.Lock()
	defer provisioningMu.Unlock()
	defer healthMetric.restore(healthMetric.currentValues())
	return h.Provision(ctx)
}
