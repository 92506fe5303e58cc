package caddymodule

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"strings"

	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"golang.org/x/net/http/httpguts"

	"github.com/dgate-io/caddy-dgate/handlers"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// parseWordList parses a Caddyfile option's values, separated by spaces or commas, validates them with check, and
// appends them to *to. An argument that starts with a slash is a regular expression, and is not split at commas.
func parseWordList(d *caddyfile.Dispenser, to *[]string, check func([]string) error) error {
	args, err := handlers.List(d)
	if err != nil {
		return err
	}

	var values []string
	for _, arg := range args {
		if strings.HasPrefix(arg, "/") {
			values = append(values, arg)
		} else {
			values = append(values, resource.SplitList(arg)...)
		}
	}

	if err := check(values); err != nil {
		return d.WrapErr(err)
	}
	*to = append(*to, values...)
	return nil
}

// checkTags rejects tags that are not valid in a comma-separated header.
func checkTags(tags []string) error {
	var errs []error
	for _, tag := range tags {
		if strings.TrimSpace(tag) == "" || strings.Contains(tag, ",") || !httpguts.ValidHeaderFieldValue(tag) {
			errs = append(errs, fmt.Errorf("tags: %q must be a word without commas and control characters", tag))
		}
	}
	return errors.Join(errs...)
}

// checkEnv rejects invalid environment variable names.
func checkEnv(names []string) error {
	var errs []error
	for _, name := range names {
		if name == "" || strings.ContainsAny(name, "={}$ \x00") {
			errs = append(errs, fmt.Errorf(
				"env: %q must be the name of an environment variable, such as STAGE; its value comes from Caddy's environment",
				name,
			))
		}
	}
	return errors.Join(errs...)
}

// unmarshalGlobalHeaders parses the global_headers block. Repeating a name adds a value.
func (a *App) unmarshalGlobalHeaders(d *caddyfile.Dispenser) error {
	if d.NextArg() {
		return d.ArgErr()
	}
	if a.GlobalHeaders == nil {
		a.GlobalHeaders = http.Header{}
	}

	for nesting := d.Nesting(); d.NextBlock(nesting); {
		name := d.Val()
		var value string
		if !d.AllArgs(&value) {
			return d.ArgErr()
		}
		if err := handlers.CheckGlobalHeader(name, value); err != nil {
			return d.WrapErr(err)
		}
		a.GlobalHeaders.Add(name, value)
	}
	return nil
}

// checkResolvers rejects invalid DNS server addresses.
func checkResolvers(addresses []string) error {
	var errs []error
	for _, address := range addresses {
		_, addrErr := netip.ParseAddr(address)
		_, addrPortErr := netip.ParseAddrPort(address)
		if addrErr != nil && addrPortErr != nil {
			errs = append(errs, fmt.Errorf(
				"resolvers: %q must be an IP address with an optional port, such as 127.0.0.1:8600", address,
			))
		}
	}
	return errors.Join(errs...)
}
