package handlers

import (
	"strconv"

	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"github.com/caddyserver/caddy/v2/caddyconfig/httpcaddyfile"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func init() {
	httpcaddyfile.RegisterHandlerDirective("dgate", parseGateway)
	httpcaddyfile.RegisterDirectiveOrder("dgate", httpcaddyfile.Before, "reverse_proxy")
	httpcaddyfile.RegisterDirective("dgate_js", parseScript)
	httpcaddyfile.RegisterDirectiveOrder("dgate_js", httpcaddyfile.After, "templates")
}

func parseGateway(h httpcaddyfile.Helper) (caddyhttp.MiddlewareHandler, error) {
	g := new(Gateway)
	if order, ok := h.Option("order").([]string); ok { // only if the Caddyfile has an order line
		g.OrderedBefore = possibleLoginsAfterDGate(order)
	}
	return g, g.UnmarshalCaddyfile(h.Dispenser)
}

// UnmarshalCaddyfile sets up the handler from Caddyfile tokens. Syntax:
//
//	dgate [<matcher>] {
//	    namespace   <name>
//	    by_port
//	    client_certificates
//	    fallthrough
//	}
func (h *Gateway) UnmarshalCaddyfile(d *caddyfile.Dispenser) error {
	d.Next()
	if d.NextArg() {
		return d.Errf("dgate takes a matcher and a block, not %q", d.Val())
	}

	var once Once // rejects a repeated option
	for nesting := d.Nesting(); d.NextBlock(nesting); {
		if err := once.Check(d); err != nil {
			return err
		}

		switch d.Val() {
		case "namespace":
			if err := parseNamespaceOption(d, &h.Namespace); err != nil {
				return err
			}
		case "by_port":
			if d.NextArg() {
				return d.ArgErr()
			}
			h.ByPort = true
		case "client_certificates":
			if d.NextArg() {
				return d.ArgErr()
			}
			h.ClientCertificates = true
		case "fallthrough":
			if d.NextArg() {
				return d.ArgErr()
			}
			h.Fallthrough = true
		default:
			return d.Errf(
				"unrecognized dgate option %q; expected by_port, client_certificates, namespace or fallthrough",
				d.Val(),
			)
		}
	}
	return nil
}

// parseNamespaceOption reads the argument of the option namespace.
func parseNamespaceOption(d *caddyfile.Dispenser, namespace *string) error {
	if !d.AllArgs(namespace) {
		return d.ArgErr()
	}
	if err := options.CheckNamespace(*namespace); err != nil {
		return d.WrapErr(err)
	}
	return nil
}

// parseScript reads the directive dgate_js. It rejects a matcher that is probably meant to be a file, such as /app.js.
func parseScript(h httpcaddyfile.Helper) ([]httpcaddyfile.ConfigValue, error) {
	h.Next()
	if h.NextArg() && hasModuleExt(h.Val()) && (h.Val()[0] == '/' || h.Val()[0] == '@') {
		return nil, h.Errf("%s is read as a matcher; for the file of that name write: dgate_js * %[1]s", h.Val())
	}

	// Rewind to the name of the directive, because the check above has consumed the matcher.
	h.Reset()
	h.Next()
	matchers, err := h.ExtractMatcherSet()
	if err != nil {
		return nil, err
	}

	s := new(Script)
	if err := s.UnmarshalCaddyfile(h.Dispenser); err != nil {
		return nil, err
	}
	return h.NewRoute(matchers, s), nil
}

// UnmarshalCaddyfile sets up the handler from Caddyfile tokens. Syntax:
//
//	dgate_js [<matcher>] <file...> {
//	    edition <year>
//	    namespace <name>
//	    limits {
//	        cpu     <duration>
//	        timeout <duration>
//	        heap    <size>
//	        vms     <count>
//	        body    <size>
//	    }
//	    watch
//	}
//
// The first file has the hooks, the others can be imported. Paths are relative to the Caddyfile.
func (h *Script) UnmarshalCaddyfile(d *caddyfile.Dispenser) error {
	d.Next()
	files, err := List(d) // the arguments, of which there must be at least one
	for _, file := range files {
		h.Files = append(h.Files, Beside(d, file)) // relative to the Caddyfile
	}
	if err != nil {
		return d.Err("dgate_js needs a module file: dgate_js [<matcher>] <file...>")
	}

	var once Once // rejects a repeated option
	for nesting := d.Nesting(); d.NextBlock(nesting); {
		if err := once.Check(d); err != nil {
			return err
		}

		if err := h.parseOption(d); err != nil {
			return err
		}
	}

	modules, err := readScriptFiles(h.Files)
	if err != nil {
		return d.WrapErr(err)
	}

	// Embedding the sources in the configuration lets a reload detect edits.
	if !h.Watch {
		h.Modules = modules
		h.Files = nil
	}
	return nil
}

// parseOption reads the current option of a dgate_js block.
func (h *Script) parseOption(d *caddyfile.Dispenser) error {
	switch d.Val() {
	case "namespace":
		return parseNamespaceOption(d, &h.Namespace)
	case "limits":
		if d.NextArg() {
			return d.ArgErr()
		}
		h.Limits = new(Limits)
		const validNames = "cpu, timeout, heap, vms and body; the fetch limit applies to all scripts and belongs in the global dgate block"
		return EachLimit(d, h.Limits.Set, validNames)
	case "edition":
		return parseEditionOption(d, &h.Edition)
	case "watch":
		if d.NextArg() {
			return d.ArgErr()
		}
		h.Watch = true
		return nil
	default:
		return d.Errf("unrecognized dgate_js option %q; available: edition, namespace, limits and watch", d.Val())
	}
}

// parseEditionOption reads the argument of the option edition.
func parseEditionOption(d *caddyfile.Dispenser, edition *int) error {
	var year string
	if !d.AllArgs(&year) {
		return d.ArgErr()
	}

	*edition, _ = strconv.Atoi(year) // 0 if it is not a number
	if *edition == 0 || resource.CheckEdition(*edition) != nil {
		return d.Errf("edition must be %d or %d, not %q", resource.Edition2026, resource.Edition2027, year)
	}
	return nil
}

var (
	_ caddyfile.Unmarshaler = (*Gateway)(nil)
	_ caddyfile.Unmarshaler = (*Script)(nil)
)
