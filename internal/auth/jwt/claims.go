package jwt

import (
	"bytes"
	"encoding/json"
	"math"
	"math/big"
	"strconv"
	"strings"

	josejson "github.com/go-jose/go-jose/v4/json"
	"github.com/go-jose/go-jose/v4/jwt"
)

// maxSafeInteger is JavaScript's Number.MAX_SAFE_INTEGER.
const maxSafeInteger = 1<<53 - 1

// NormalizeNumbers gives the numbers in a value that was decoded with UseNumber one spelling: 1e3 and 1000.0 become
// 1000. Integers that JavaScript would round become strings. Maps and slices are changed in place.
func NormalizeNumbers(value any) any {
	switch v := value.(type) {
	case map[string]any:
		for name, member := range v {
			v[name] = NormalizeNumbers(member)
		}
	case []any:
		for i, element := range v {
			v[i] = NormalizeNumbers(element)
		}
	case josejson.Number:
		return NormalizeNumbers(json.Number(v))
	case json.Number:
		if normalized, changed := normalizeNumber(v); changed {
			return normalized
		}
	}
	return value
}

// normalizeNumber is [NormalizeNumbers] for one number. It returns false if the number stays as it is.
func normalizeNumber(n json.Number) (normalized any, ok bool) {
	f, _ := n.Float64() // infinite if out of range
	magnitude := math.Abs(f)
	writtenAsInteger := !strings.ContainsAny(string(n), ".eE")
	switch {
	case writtenAsInteger && magnitude > maxSafeInteger:
		return string(n), true
	case writtenAsInteger:
		return nil, false
	case magnitude >= 1e21, magnitude > 0 && magnitude < 1e-6: // very large and very small numbers keep their exponent
		return nil, false
	case magnitude <= maxSafeInteger:
		return json.Number(strconv.FormatFloat(f, 'f', -1, 64)), true
	}

	// The number is too large for JavaScript, and is written with a point or an exponent.
	exact, ok := new(big.Rat).SetString(string(n))
	if !ok || !exact.IsInt() {
		return nil, false
	}
	return exact.Num().String(), true
}

// decodeClaims parses the payload of a token. Unlike encoding/json, go-jose's decoder rejects duplicate names, which
// an upstream could resolve differently.
func decodeClaims(payload []byte) (claims map[string]any, _ error) {
	dec := josejson.NewDecoder(bytes.NewReader(payload))
	dec.SetNumberType(josejson.UnmarshalJSONNumber)
	if !json.Valid(payload) || dec.Decode(&claims) != nil {
		return nil, invalid("the payload must be a JSON object without duplicate claims")
	}
	return claims, nil
}

// parseRegisteredClaims checks the types of the claims of RFC 7519, 4.1, and returns the audience and the times. Many
// issuers send sub and jti as numbers; it changes those to strings in claims.
func parseRegisteredClaims(claims map[string]any) (registered jwt.Claims, err error) {
	for _, name := range [...]string{"iss", "sub", "jti"} {
		switch v := NormalizeNumbers(claims[name]).(type) {
		case nil, string:
		case json.Number:
			claims[name] = string(v)
		default:
			return registered, invalid("the claim %s must be a string", name)
		}
	}

	if registered.Expiry, err = parseDateClaim(claims, "exp"); err != nil {
		return registered, err
	}
	if registered.NotBefore, err = parseDateClaim(claims, "nbf"); err != nil {
		return registered, err
	}
	if registered.IssuedAt, err = parseDateClaim(claims, "iat"); err != nil {
		return registered, err
	}
	registered.Audience, err = parseAudience(claims["aud"])
	return registered, err
}

// parseDateClaim returns the time in the named claim, or nil if it is absent or null.
func parseDateClaim(claims map[string]any, name string) (*jwt.NumericDate, error) {
	if claims[name] == nil {
		return nil, nil //nolint:nilnil // the claim is optional
	}

	number, _ := claims[name].(josejson.Number) // another type gives "", which does not parse
	date := new(jwt.NumericDate)
	if date.UnmarshalJSON([]byte(number)) != nil {
		return nil, invalid("the claim %s must be a number of seconds", name)
	}
	return date, nil
}

// parseAudience parses the claim aud, which may be nil, a string or a list of strings.
func parseAudience(claim any) (jwt.Audience, error) {
	items, isList := claim.([]any)
	if !isList && claim != nil {
		items = []any{claim}
	}

	var audience jwt.Audience
	for _, item := range items {
		name, ok := item.(string)
		if !ok {
			return audience, invalid("the claim aud must be a string or a list of strings")
		}
		audience = append(audience, name)
	}
	return audience, nil
}
