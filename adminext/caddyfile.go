package adminext

import (
	"strings"

	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"github.com/caddyserver/caddy/v2/caddyconfig/httpcaddyfile"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

func init() {
	httpcaddyfile.RegisterHandlerDirective("dgate_admin", parseSite)
	// Run before handlers that respond or invoke other routes, but after authentication, including authentication by a
	// dgate_js script.
	httpcaddyfile.RegisterDirectiveOrder("dgate_admin", httpcaddyfile.Before, "invoke")

	httpcaddyfile.RegisterHandlerDirective("dgate_probes", func(
		h httpcaddyfile.Helper,
	) (caddyhttp.MiddlewareHandler, error) {
		p := new(Probes)
		return p, p.UnmarshalCaddyfile(h.Dispenser)
	})
	// Run before redirects, rewrites and authentication, any of which would make a load balancer's probe fail.
	httpcaddyfile.RegisterDirectiveOrder("dgate_probes", httpcaddyfile.Before, "redir")
}

func parseSite(h httpcaddyfile.Helper) (caddyhttp.MiddlewareHandler, error) {
	s := new(Site)
	return s, s.UnmarshalCaddyfile(h.Dispenser)
}

// UnmarshalCaddyfile sets up the handler from Caddyfile tokens. Syntax:
//
//	dgate_admin [<matcher>] {
//	    token <token...>
//	    require_token
//	}
func (s *Site) UnmarshalCaddyfile(d *caddyfile.Dispenser) error {
	d.Next()
	if d.NextArg() {
		return d.Errf("dgate_admin takes a matcher and a block, not %q", d.Val())
	}
	for nesting := d.Nesting(); d.NextBlock(nesting); {
		switch d.Val() {
		case "token":
			before := len(s.Tokens)
			for d.NextArg() {
				token := d.Val()
				if !d.Token().Quoted() {
					token = strings.Trim(token, ",") // commas may separate tokens, as they do site addresses
				}
				if token != "" || d.Token().Quoted() {
					s.Tokens = append(s.Tokens, token)
				}
			}
			if len(s.Tokens) == before {
				return d.ArgErr()
			}
		case "require_token":
			if d.NextArg() {
				return d.ArgErr()
			}
			s.RequireToken = true
		default:
			return d.Errf("unrecognized dgate_admin option %q; expected token or require_token", d.Val())
		}
	}
	return nil
}

var _ caddyfile.Unmarshaler = (*Site)(nil)
