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
		f, _ := v.Float64() // infinite if out of range
		magnitude := math.Abs(f)
		writtenAsInteger := !strings.ContainsAny(string(v), ".eE")
		switch {
		case writtenAsInteger && magnitude > maxSafeInteger:
			return string(v)
		case writtenAsInteger, magnitude >= 1e21, magnitude > 0 && magnitude < 1e-6:
			// An integer is normal already, and very large or very small numbers keep their exponent.
		case magnitude <= maxSafeInteger:
			return json.Number(strconv.FormatFloat(f, 'f', -1, 64))
		default: // too large for JavaScript, and written with a point or an exponent
			if exact, ok := new(big.Rat).SetString(string(v)); ok && exact.IsInt() {
				return exact.Num().String()
			}
		}
	}
	return value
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
func parseRegisteredClaims(claims map[string]any) (registered jwt.Claims, _ error) {
	for _, name := range [...]string{"iss", "sub", "jti"} {
		switch v := NormalizeNumbers(claims[name]).(type) {
		case nil, string:
		case json.Number:
			claims[name] = string(v)
		default:
			return registered, invalid("the claim %s must be a string", name)
		}
	}

	dates := [...]**jwt.NumericDate{&registered.Expiry, &registered.NotBefore, &registered.IssuedAt}
	for i, name := range [...]string{"exp", "nbf", "iat"} {
		if claims[name] == nil {
			continue
		}
		number, _ := claims[name].(josejson.Number)
		date := new(jwt.NumericDate)
		if date.UnmarshalJSON([]byte(number)) != nil {
			return registered, invalid("the claim %s must be a number of seconds", name)
		}
		*dates[i] = date
	}

	audiences, isList := claims["aud"].([]any)
	if !isList && claims["aud"] != nil {
		audiences = []any{claims["aud"]}
	}
	for _, each := range audiences {
		audience, ok := each.(string)
		if !ok {
			return registered, invalid("the claim aud must be a string or a list of strings")
		}
		registered.Audience = append(registered.Audience, audience)
	}
	return registered, nil
}
