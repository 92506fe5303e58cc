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
//	    role read|write|admin {
//	        claim      <name> <values...>
//	        namespaces <names...>
//	    }
//	}
//
// role can be repeated.
func (s *Site) UnmarshalCaddyfile(d *caddyfile.Dispenser) error {
	d.Next()
	if d.NextArg() {
		return d.Errf("dgate_admin takes a matcher and a block, not %q", d.Val())
	}

	for nesting := d.Nesting(); d.NextBlock(nesting); {
		switch d.Val() {
		case "token":
			tokens := commaSeparatedArgs(d)
			if len(tokens) == 0 {
				return d.ArgErr()
			}
			s.Tokens = append(s.Tokens, tokens...)
		case "role":
			grant, err := parseRole(d)
			if err != nil {
				return err
			}
			s.Roles = append(s.Roles, grant)
		case "require_token":
			if d.NextArg() {
				return d.ArgErr()
			}
			s.RequireToken = true
		default:
			return d.Errf("unrecognized dgate_admin option %q; expected token, require_token or role", d.Val())
		}
	}
	return nil
}

// commaSeparatedArgs returns the remaining arguments. Like site addresses, they may be separated by commas. A quoted
// argument keeps its commas.
func commaSeparatedArgs(d *caddyfile.Dispenser) (list []string) {
	for d.NextArg() {
		if d.Token().Quoted() {
			list = append(list, d.Val())
		} else if item := strings.Trim(d.Val(), ","); item != "" {
			list = append(list, item)
		}
	}
	return list
}

// parseRole parses and validates the arguments and the block of a role option.
func parseRole(d *caddyfile.Dispenser) (grant RoleGrant, err error) {
	if !d.AllArgs(&grant.Role) {
		return grant, d.Err("role takes read, write or admin, and a block with a line such as: claim groups developers")
	}

	for nesting := d.Nesting(); d.NextBlock(nesting); {
		switch d.Val() {
		case "claim":
			if grant.Claim != "" {
				return grant, d.Err("a role takes one claim; repeat the role for another")
			}
			if !d.Args(&grant.Claim) {
				return grant, d.ArgErr()
			}
			grant.Values = commaSeparatedArgs(d)
		case "namespaces":
			names := commaSeparatedArgs(d)
			if len(names) == 0 {
				return grant, d.ArgErr()
			}
			grant.Namespaces = append(grant.Namespaces, names...)
		default:
			return grant, d.Errf("unrecognized role option %q; expected claim or namespaces", d.Val())
		}
	}

	if err := grant.validate(); err != nil {
		return grant, d.Errf("role %s: %v", grant.Role, err)
	}
	return grant, nil
}

var _ caddyfile.Unmarshaler = (*Site)(nil)
