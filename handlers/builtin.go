package handlers

import (
	"cmp"
	"slices"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"github.com/caddyserver/caddy/v2/caddyconfig/httpcaddyfile"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/auth"
	"github.com/dgate-io/caddy-dgate/handlers/internal/cache"
	"github.com/dgate-io/caddy-dgate/handlers/internal/cors"
	"github.com/dgate-io/caddy-dgate/handlers/internal/grpcweb"
	"github.com/dgate-io/caddy-dgate/handlers/internal/headers"
	"github.com/dgate-io/caddy-dgate/handlers/internal/idempotency"
	"github.com/dgate-io/caddy-dgate/handlers/internal/ip"
	"github.com/dgate-io/caddy-dgate/handlers/internal/llm"
	"github.com/dgate-io/caddy-dgate/handlers/internal/mirror"
	"github.com/dgate-io/caddy-dgate/handlers/internal/redirect"
	"github.com/dgate-io/caddy-dgate/handlers/internal/validate"
	"github.com/dgate-io/caddy-dgate/handlers/internal/websocket"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/handlers/policy/directives"
	"github.com/dgate-io/caddy-dgate/handlers/policy/ratelimit"
)

// init registers the built-in policies, and a directive for each one that is also a Caddy module.
func init() {
	builtin := []policy.Spec{
		auth.Spec(),
		auth.JWTSpec(),
		auth.OIDCSpec(),
		auth.KeyAuthSpec(),
		auth.AuthenticateSpec(),
		auth.BasicAuthSpec(),
		cache.Spec(),
		cors.Spec(),
		directives.Spec(),
		grpcweb.Spec(),
		headers.Spec(),
		idempotency.Spec(),
		ip.Spec(),
		llm.Spec(),
		mirror.Spec(),
		ratelimit.Spec(),
		ratelimit.ConcurrencySpec(),
		redirect.Spec(),
		validate.Spec(),
		websocket.Spec(),
	}

	// Caddy's directives are ordered as they are registered, so the policies are sorted by phase first.
	slices.SortStableFunc(builtin, func(a, b policy.Spec) int { return cmp.Compare(a.Traits.Phase, b.Traits.Phase) })
	for _, spec := range builtin {
		policy.Register(spec)
		// An empty instance shows whether the policy is a Caddy module.
		if module, ok := spec.New(new(policy.Env)).(caddy.Module); ok {
			registerDirective(spec, module)
		}
	}
}

// registerDirective makes a policy available to sites: rate-limit becomes dgate_rate_limit.
//
// The policy's own package registers the module, because Caddy's download page finds modules only there.
func registerDirective(spec policy.Spec, module caddy.Module) {
	name := module.CaddyModule().ID.Name()
	httpcaddyfile.RegisterHandlerDirective(name, func(h httpcaddyfile.Helper) (caddyhttp.MiddlewareHandler, error) {
		handler := spec.New(policy.SiteEnv())
		return handler, handler.(caddyfile.Unmarshaler).UnmarshalCaddyfile(h.Dispenser)
	})

	// Policies for requests that have passed the access checks (cache and mirror) run after encode. The others run
	// before basic_auth.
	if spec.Traits.Phase == policy.PhaseDelivery {
		httpcaddyfile.RegisterDirectiveOrder(name, httpcaddyfile.After, "encode")
	} else {
		httpcaddyfile.RegisterDirectiveOrder(name, httpcaddyfile.Before, "basic_auth")
	}
}
