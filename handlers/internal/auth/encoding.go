package auth

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// The option claims has two Go fields, because the type of Claims cannot hold lists. The methods in this file map both
// to one JSON object.

// MarshalJSON implements [json.Marshaler].
func (j JWT) MarshalJSON() ([]byte, error) {
	type fields JWT // drops the methods, which avoids recursion
	j.ClaimValues = mergeClaims(j.Claims, j.ClaimValues)
	return json.Marshal(fields(j))
}

// UnmarshalJSON implements [json.Unmarshaler]. It rejects unknown fields.
func (j *JWT) UnmarshalJSON(data []byte) error {
	type fields JWT
	if err := resource.UnmarshalStrict(data, (*fields)(j)); err != nil {
		return err
	}

	moveStringClaims(&j.Claims, j.ClaimValues)

	// Decode again, to distinguish a leeway of 0 from none.
	var present struct{ Leeway *caddy.Duration }
	if json.Unmarshal(data, &present) == nil && present.Leeway != nil && j.Leeway == 0 {
		j.Leeway = noLeeway
	}
	return nil
}

// noLeeway replaces an explicit leeway of 0, which would select the default.
const noLeeway = caddy.Duration(time.Millisecond)

// MarshalJSON implements [json.Marshaler].
func (o OIDC) MarshalJSON() ([]byte, error) {
	type fields OIDC
	o.ClaimValues = mergeClaims(o.Claims, o.ClaimValues)
	return json.Marshal(fields(o)) //nolint:gosec // the client secret is part of a site's configuration
}

// UnmarshalJSON implements [json.Unmarshaler]. It rejects unknown fields.
func (o *OIDC) UnmarshalJSON(data []byte) error {
	type fields OIDC
	err := resource.UnmarshalStrict(data, (*fields)(o))
	moveStringClaims(&o.Claims, o.ClaimValues)
	return err
}

// mergeClaims returns the required claims of both maps in a new one. A string claim wins over another of the same name.
func mergeClaims(stringClaims map[string]string, otherClaims map[string]json.RawMessage) map[string]json.RawMessage {
	all := map[string]json.RawMessage{}
	maps.Copy(all, otherClaims)
	for name, value := range stringClaims {
		all[name], _ = json.Marshal(value) // a string cannot fail
	}
	return all
}

// moveStringClaims moves the entries of all whose values are strings to stringClaims, which it creates if necessary.
func moveStringClaims(stringClaims *map[string]string, all map[string]json.RawMessage) {
	for name, data := range all {
		var value string
		if json.Unmarshal(data, &value) != nil {
			continue
		}
		if *stringClaims == nil {
			*stringClaims = map[string]string{}
		}

		(*stringClaims)[name] = value
		delete(all, name)
	}
}

// claimOption returns the reader of the Caddyfile option `claim <name> <values...>`. The reader stores a single string
// in stringClaims, and a list of alternatives in otherClaims.
func claimOption(
	d *caddyfile.Dispenser, stringClaims *map[string]string, otherClaims *map[string]json.RawMessage,
) func() error {
	return func() error { return parseClaim(d, stringClaims, otherClaims) }
}

// parseClaim reads the arguments of one claim option into the maps of [claimOption], which it creates if necessary.
func parseClaim(
	d *caddyfile.Dispenser,
	stringClaims *map[string]string,
	otherClaims *map[string]json.RawMessage,
) error {
	args := d.RemainingArgs()
	if len(args) < 2 {
		return d.ArgErr()
	}

	name, values := args[0], args[1:]
	endsInComma := func(v string) bool { return strings.HasSuffix(v, ",") }
	if slices.ContainsFunc(values[:len(values)-1], endsInComma) {
		return d.Errf("claim %s: separate values with spaces, not commas", name)
	}
	if _, ok := (*stringClaims)[name]; ok || (*otherClaims)[name] != nil {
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

	if *otherClaims == nil {
		*otherClaims = map[string]json.RawMessage{}
	}
	delete(*stringClaims, name)
	(*otherClaims)[name] = encoded
	moveStringClaims(stringClaims, *otherClaims)
	return nil
}
