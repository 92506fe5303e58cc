package cluster

import (
	"strconv"

	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"

	"github.com/dgate-io/caddy-dgate/handlers"
)

// Unmarshal parses the cluster block. Syntax:
//
//	cluster {
//	    name            <name>
//	    node_name       <name>
//	    secret          <secret>
//	    secret_previous <secrets...>
//	    token           <token>
//	    listen          <address>
//	    advertise       <address>
//	    join            <addresses...>
//	    expect          1|3|5
//	    role            voter|edge
//	    leave_on_exit   [on|off]
//	    tls {
//	        ca          <file>
//	        cert        <file>
//	        key         <file>
//	        verify_name <name>
//	    }
//	}
//
// join may be repeated. File paths are relative to the Caddyfile.
func Unmarshal(d *caddyfile.Dispenser) (*Cluster, error) {
	if d.NextArg() {
		return nil, d.Errf("cluster takes a block, not %q", d.Val())
	}

	c := new(Cluster)
	var seenOptions handlers.Once
	for nesting := d.Nesting(); d.NextBlock(nesting); {
		if d.Val() != "join" {
			if err := seenOptions.Check(d); err != nil { // rejects a repeated option
				return nil, err
			}
		}
		if err := c.unmarshalOption(d); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// unmarshalOption parses the option of the cluster block that d is at.
func (c *Cluster) unmarshalOption(d *caddyfile.Dispenser) error {
	stringOptions := map[string]*string{
		"name":      &c.Name,
		"node_name": &c.NodeName,
		"secret":    &c.Secret,
		"token":     &c.Token,
		"listen":    &c.Listen,
		"advertise": &c.Advertise,
		"role":      &c.Role,
	}
	option := d.Val()
	if field, ok := stringOptions[option]; ok {
		if !d.AllArgs(field) {
			return d.ArgErr()
		}
		return nil
	}

	var err error
	switch option {
	case "secret_previous":
		c.SecretPrevious, err = handlers.List(d) // List reads one or more arguments
	case "join":
		var addresses []string
		addresses, err = handlers.List(d)
		c.Join = append(c.Join, addresses...)
	case "expect":
		c.Expect, err = parseExpect(d)
	case "leave_on_exit":
		c.LeaveOnExit, err = parseOnOff(d)
	case "tls":
		c.TLS, err = unmarshalTLS(d)
	default:
		err = d.Errf(
			"unrecognized cluster option %q; available: name, node_name, secret, secret_previous, token, listen, advertise, join, expect, role, leave_on_exit and tls",
			option,
		)
	}
	return err
}

// parseExpect parses the argument of the expect option. It checks only that the number is positive.
func parseExpect(d *caddyfile.Dispenser) (int, error) {
	var text string
	if !d.AllArgs(&text) {
		return 0, d.ArgErr()
	}

	nodes, err := strconv.Atoi(text)
	if err != nil || nodes < 1 {
		return 0, d.Errf("expect must be 1, 3 or 5, the number of nodes that bootstrap the cluster, not %q", text)
	}
	return nodes, nil
}

// parseOnOff parses on or off. No argument means on.
func parseOnOff(d *caddyfile.Dispenser) (bool, error) {
	option := d.Val()
	args := d.RemainingArgs()
	switch {
	case len(args) == 0, len(args) == 1 && args[0] == "on":
		return true, nil
	case len(args) == 1 && args[0] == "off":
		return false, nil
	case len(args) == 1:
		return false, d.Errf("%s must be on or off, not %q", option, args[0])
	}
	return false, d.ArgErr()
}

// unmarshalTLS parses the tls block of the cluster option.
func unmarshalTLS(d *caddyfile.Dispenser) (*TLS, error) {
	if d.NextArg() {
		return nil, d.Errf("tls takes a block with ca, cert and key, not %q", d.Val())
	}

	t := new(TLS)
	options := map[string]*string{"ca": &t.CA, "cert": &t.Cert, "key": &t.Key, "verify_name": &t.VerifyName}
	var seenOptions handlers.Once
	for nesting := d.Nesting(); d.NextBlock(nesting); {
		if err := seenOptions.Check(d); err != nil { // rejects a repeated option
			return nil, err
		}

		field, ok := options[d.Val()]
		if !ok {
			return nil, d.Errf("unrecognized tls option %q; available: ca, cert, key and verify_name", d.Val())
		}
		if !d.AllArgs(field) {
			return nil, d.ArgErr()
		}

		if field != &t.VerifyName { // the other options are file paths
			*field = handlers.Beside(d, *field) // make the path absolute, starting from the Caddyfile's directory
		}
	}
	return t, nil
}
