// Package ip implements the policy ip: allow and deny lists of client addresses.
package ip

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/internal/sitedefect"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/auth/allowlist"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

func init() { caddy.RegisterModule(new(IP)) }

// IP filters requests by client IP address. Behind trusted_proxies, that is the rightmost untrusted forwarded one.
// Rejected clients get 403. HTTP/3 early data gets 425, because its address is not verified yet.
type IP struct {
	// Allowed IP addresses and CIDR ranges, such as 192.0.2.7 and 10.0.0.0/8. Default: all.
	Allow policy.StringList `json:"allow,omitempty"`

	// Denied addresses and ranges. They take precedence over allow.
	Deny policy.StringList `json:"deny,omitempty"`

	env         *policy.Env
	closed      error // see [sitedefect.Check]
	allow, deny []netip.Prefix

	selectsClientsOfSite bool // whether this is a directive that keeps strangers out
}

// Spec describes the policy ip.
func Spec() policy.Spec {
	return policy.Spec{
		Name: "ip", Example: "ip: { allow: 10.0.0.0/8, deny: 10.0.0.1 }",
		New: func(env *policy.Env) policy.Handler { return &IP{env: env} },
		Traits: policy.Traits{
			Phase: policy.PhaseAccess, Guard: policy.KnownGuard, Rehearsal: policy.Run, KeepsRequest: true,
			Access: policy.Access{Allow: []string{"allow"}, Deny: []string{"deny"}},
		},
	}
}

// CaddyModule implements [caddy.Module].
func (*IP) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "http.handlers.dgate_ip", New: func() caddy.Module { return new(IP) }}
}

// Provision implements [caddy.Provisioner].
func (p *IP) Provision(ctx caddy.Context) (err error) {
	if p.closed, err = sitedefect.Check(ctx, p.env, p); err != nil {
		return err
	}

	p.env.LogWarnings(ctx, p)
	if len(p.Allow)+len(p.Deny) == 0 {
		return errors.New("allow or deny is required")
	}

	var allowErr, denyErr error
	p.allow, allowErr = options.ParseIPRanges(p.Allow)
	p.deny, denyErr = options.ParseIPRanges(p.Deny)
	p.selectsClientsOfSite = (p.env == nil || p.env.Site) && keepsStrangersOut(p.allow)
	return errors.Join(allowErr, denyErr)
}

// keepsStrangersOut reports whether an allow list does that, which an empty one or a range such as 0.0.0.0/0 does not.
func keepsStrangersOut(allow []netip.Prefix) bool {
	return len(allow) > 0 && !slices.ContainsFunc(allow, func(prefix netip.Prefix) bool { return prefix.Bits() == 0 })
}

// AdjustTraits implements [policy.TraitsAdjuster]. The policy is a full guard only if it keeps strangers out.
func (p *IP) AdjustTraits(t *policy.Traits) {
	allow, _ := options.ParseIPRanges(p.Allow) // Provision reports the error
	if !keepsStrangersOut(allow) {
		t.Guard = policyinfo.PartialGuard
	}
}

// ServeHTTP implements [caddyhttp.MiddlewareHandler].
func (p *IP) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	if p.closed != nil {
		return p.closed
	}

	request.StateOf(r).MarkUncacheable() // the response depends on the client, so caches must not share it
	addr, err := request.VerifiedAddr(r)
	if err != nil {
		return err
	}

	containsClient := func(prefix netip.Prefix) bool { return prefix.Contains(addr) }
	denied := slices.ContainsFunc(p.deny, containsClient)
	allowed := len(p.allow) == 0 || slices.ContainsFunc(p.allow, containsClient)
	if denied || !allowed {
		return caddyhttp.Error(http.StatusForbidden, fmt.Errorf("client IP %s is not allowed", addr))
	}

	if p.selectsClientsOfSite {
		caddyhttp.SetVar(r.Context(), allowlist.Variable, allowlist.Match{})
	}
	return next.ServeHTTP(w, r)
}

// UnmarshalCaddyfile sets up the handler from Caddyfile tokens. Syntax:
//
//	dgate_ip [<matcher>] {
//	    allow <ranges...>
//	    deny  <ranges...>
//	}
func (p *IP) UnmarshalCaddyfile(d *caddyfile.Dispenser) error {
	return options.Block(d, map[string]func() error{
		"allow": options.Strings(d, &p.Allow), "deny": options.Strings(d, &p.Deny),
	})
}

// Lint implements [policy.Linter].
func (p *IP) Lint(where policy.LintContext) []string { return p.Findings(where).Messages() }

// Findings returns the warnings of Lint with their rules.
func (p *IP) Findings(policy.LintContext) lint.Findings {
	allowed, _ := options.ParseIPRanges(p.Allow) // Provision reports errors
	denied, _ := options.ParseIPRanges(p.Deny)
	return lint.IP{Allow: p.Allow, Deny: p.Deny, Allowed: allowed, Denied: denied}.Findings()
}

var (
	_ policy.TraitsAdjuster           = (*IP)(nil)
	_ policy.Linter                   = (*IP)(nil)
	_ lint.Linter[policy.LintContext] = (*IP)(nil)
)
