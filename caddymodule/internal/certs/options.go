package certs

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/certs/internal/domaintls"
	"github.com/dgate-io/caddy-dgate/handlers"
)

// Certificates limits the issuance of new certificates for domains. Renewals, certificates already in
// Caddy's storage, and sites in the Caddyfile are not counted. Counters are per node and reset on
// restart.
type Certificates struct {
	// New certificates per hour across all namespaces; 0 means no limit. Default: 90. Let's Encrypt allows
	// an account 300 orders in three hours, including those for Caddyfile sites.
	PerHour *int `json:"per_hour,omitempty"`

	// New certificates per hour in each namespace; 0 means no limit. Default: 60.
	PerNamespace *int `json:"per_namespace,omitempty"`

	// New certificates per week under one registered domain, such as `example.com` or `example.co.uk`; 0
	// means no limit. Default: 45 if Let's Encrypt is the only issuer (it allows 50, including those for
	// Caddyfile sites); otherwise 0.
	PerRegisteredDomain *int `json:"per_registered_domain,omitempty"`
}

// Default limits.
const (
	defaultPerHour             = 90
	defaultPerNamespace        = 60
	defaultPerRegisteredDomain = 45
)

// Check reports all invalid limits.
func Check(c *Certificates) error {
	if c == nil {
		return nil
	}

	var errs []error
	options := c.fieldsByOption()
	for _, name := range slices.Sorted(maps.Keys(options)) {
		if value := *options[name]; value != nil && *value < 0 {
			errs = append(errs, fmt.Errorf("certificates: %s must be 0 or more, not %d", name, *value))
		}
	}
	return errors.Join(errs...)
}

// fieldsByOption returns the fields of c by their option names.
func (c *Certificates) fieldsByOption() map[string]**int {
	return map[string]**int{
		"per_hour": &c.PerHour, "per_namespace": &c.PerNamespace, "per_registered_domain": &c.PerRegisteredDomain,
	}
}

// limits returns the limits with defaults applied.
func (c *Certificates) limits() domaintls.Limits {
	limits := domaintls.Limits{
		PerHour:                 defaultPerHour,
		PerNamespace:            defaultPerNamespace,
		PerRegisteredDomain:     defaultPerRegisteredDomain,
		RegisteredDomainIssuers: letsEncryptIssuerKey,
	}
	if c == nil {
		return limits
	}

	if c.PerHour != nil {
		limits.PerHour = *c.PerHour
	}
	if c.PerNamespace != nil {
		limits.PerNamespace = *c.PerNamespace
	}
	if c.PerRegisteredDomain != nil {
		limits.PerRegisteredDomain = *c.PerRegisteredDomain
		limits.RegisteredDomainIssuers = "" // an explicit limit applies to all issuers
	}
	return limits
}

// Unmarshal parses the certificates block.
func Unmarshal(d *caddyfile.Dispenser) (*Certificates, error) {
	if d.NextArg() {
		return nil, d.ArgErr()
	}

	c := new(Certificates)
	var seenOptions handlers.Once
	for nesting := d.Nesting(); d.NextBlock(nesting); {
		if err := seenOptions.Check(d); err != nil { // rejects a repeated option
			return nil, err
		}

		option := d.Val()
		var text string
		if !d.AllArgs(&text) {
			return nil, d.ArgErr()
		}

		count, ok := parseLimit(text)
		if !ok {
			return nil, d.Errf("certificates: %s must be a number of certificates, or off, not %q", option, text)
		}

		field := c.fieldsByOption()[option]
		if field == nil {
			return nil, d.Errf(
				"unrecognized certificates option %q; available: per_hour, per_namespace and per_registered_domain",
				option,
			)
		}
		*field = &count
	}
	return c, nil
}

// parseLimit parses a number of certificates. "off" is the same as 0, which means no limit.
func parseLimit(text string) (count int, ok bool) {
	if text == "off" {
		return 0, true
	}
	count, err := strconv.Atoi(text)
	return count, err == nil && count >= 0
}
