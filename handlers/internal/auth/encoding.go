package auth

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
)

// UnmarshalJSON implements [json.Unmarshaler]. It rejects unknown fields.
func (j *JWT) UnmarshalJSON(data []byte) error {
	type fields JWT // drops the methods, which avoids recursion
	if err := options.UnmarshalStrict(data, (*fields)(j)); err != nil {
		return err
	}

	replaceNullClaims(j.Claims)

	// Decode again, to distinguish a leeway of 0 from none.
	var present struct{ Leeway *caddy.Duration }
	if json.Unmarshal(data, &present) == nil && present.Leeway != nil && j.Leeway == 0 {
		j.Leeway = noLeeway
	}
	return nil
}

// noLeeway replaces an explicit leeway of 0, which would select the default.
const noLeeway = caddy.Duration(time.Millisecond)

// UnmarshalJSON implements [json.Unmarshaler]. It rejects unknown fields.
func (o *OIDC) UnmarshalJSON(data []byte) error {
	type fields OIDC
	err := options.UnmarshalStrict(data, (*fields)(o))
	replaceNullClaims(o.Claims)
	return err
}

// replaceNullClaims makes a claim without a value require the empty string. Such a step loads, with a warning.
func replaceNullClaims(claims map[string]json.RawMessage) {
	for name, data := range claims {
		if string(data) == "null" {
			claims[name] = json.RawMessage(`""`)
		}
	}
}

// parseClaim reads the Caddyfile option `claim <name> <values...>` into claims, which it creates if necessary.
func parseClaim(d *caddyfile.Dispenser, claims *map[string]json.RawMessage) error {
	args := d.RemainingArgs()
	if len(args) < 2 {
		return d.ArgErr()
	}

	name, values := args[0], args[1:]
	endsInComma := func(v string) bool { return strings.HasSuffix(v, ",") }
	if slices.ContainsFunc(values[:len(values)-1], endsInComma) {
		return d.Errf("claim %s: separate values with spaces, not commas", name)
	}
	if (*claims)[name] != nil {
		warning := d.Errf("claim %s replaces an earlier line for the same claim: put all values on one line", name)
		caddy.Log().Warn(warning.Error())
	}

	var value any = values
	// Several values are alternatives, except for scopes, which are all required.
	if len(values) == 1 || isScopeClaim(name) {
		value = strings.Join(values, " ")
	}
	encoded, err := json.Marshal(value)
	if err != nil {
		return err
	}

	if *claims == nil {
		*claims = map[string]json.RawMessage{}
	}
	(*claims)[name] = encoded
	return nil
}
