package handlers

import (
	"net/http"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"

	"github.com/dgate-io/caddy-dgate/handlers/internal/auth"
	"github.com/dgate-io/caddy-dgate/handlers/internal/cache"
	"github.com/dgate-io/caddy-dgate/handlers/internal/cors"
	"github.com/dgate-io/caddy-dgate/handlers/internal/egress"
	"github.com/dgate-io/caddy-dgate/handlers/internal/ip"
	"github.com/dgate-io/caddy-dgate/handlers/internal/mirror"
	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/handlers/internal/proxy"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/internal/validate"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/handlers/policy/directives"
	"github.com/dgate-io/caddy-dgate/handlers/policy/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// These types are part of this package's API, and are defined in the packages below it.
type (
	Cache     = cache.Cache
	CORS      = cors.CORS
	IP        = ip.IP
	JWT       = auth.JWT
	KeyAuth   = auth.KeyAuth
	Mirror    = mirror.Mirror
	OIDC      = auth.OIDC
	RateLimit = ratelimit.RateLimit
	Validate  = validate.Validate

	Consumers     = policy.Consumers
	Directives    = directives.Allowlist
	GlobalHeaders = request.GlobalHeaders
	Guard         = egress.Filter
	Once          = options.Once
	Proxy         = proxy.Proxy
	Secrets       = policy.Secrets
	Size          = policy.Size
	Texts         = policy.StringList
	Transport     = proxy.Transport
)

// NewProxy returns a proxy whose background work ends with ctx.
func NewProxy(ctx caddy.Context, guard Guard) (*Proxy, error) { return proxy.New(ctx, guard) }

// List reads one or more Caddyfile arguments, ignoring unquoted commas between them.
func List(d *caddyfile.Dispenser) ([]string, error) { return options.List(d) }

// ParseGlobalHeaders parses the option global_headers.
func ParseGlobalHeaders(h http.Header) (GlobalHeaders, error) { return request.ParseGlobalHeaders(h) }

// CheckGlobalHeader checks a header of the option global_headers before its placeholders are expanded.
func CheckGlobalHeader(name string, values ...string) error {
	return request.CheckGlobalHeader(name, values...)
}

// Doubts is the former name of [Policies.Warnings].
//
// Deprecated: Use [Policies.Warnings].
func (p *Policies) Doubts(steps []resource.Step, names []string, routed func(path string) bool) []string {
	return p.Warnings(steps, names, routed)
}
