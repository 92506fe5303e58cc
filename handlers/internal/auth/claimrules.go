package auth

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/auth/identity"
	"github.com/dgate-io/caddy-dgate/internal/auth/jwt"
)

// claimRule requires a claim to have one of several values.
type claimRule struct {
	name   string
	values []string
}

// claimRules is the compiled form of the "claims" option. All rules must match.
type claimRules []claimRule

// compileClaims validates the "claims" option, and returns its rules sorted by name.
func compileClaims(claims map[string]json.RawMessage) (rules claimRules, _ error) {
	for _, name := range slices.Sorted(maps.Keys(claims)) {
		if err := checkClaimName(name); err != nil {
			return nil, fmt.Errorf("claims: %w", err)
		}

		rule := claimRule{name: name}
		for _, value := range decodeValues(claims[name]) {
			switch value.(type) {
			case string, bool, json.Number:
				rule.values = append(rule.values, fmt.Sprint(jwt.NormalizeNumbers(value)))
			case map[string]any:
				return nil, fmt.Errorf(
					"claims.%s must not be an object: name a nested claim with dots, as in realm_access.roles", name,
				)
			default:
				return nil, fmt.Errorf("claims.%s must be a string, a number, a boolean or a list of them", name)
			}
		}

		if len(rule.values) == 0 {
			return nil, fmt.Errorf("claims.%s must list at least one value", name)
		}
		rules = append(rules, rule)
	}
	return rules, nil
}

// stringClaims returns the required claims that are written as one string.
func stringClaims(claims map[string]json.RawMessage) map[string]string {
	found := map[string]string{}
	for name, data := range claims {
		if value, isString := claimString(data); isString {
			found[name] = value
		}
	}
	return found
}

// claimString returns the value of a required claim, if it is written as one string.
func claimString(data json.RawMessage) (value string, isString bool) {
	err := json.Unmarshal(data, &value)
	return value, err == nil
}

// decodeValues returns the elements of a JSON array, or else the one value. Invalid JSON is treated as null.
func decodeValues(data json.RawMessage) []any {
	var value any
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber()
	_ = dec.Decode(&value)
	if list, ok := value.([]any); ok {
		return list
	}
	return []any{value}
}

// describeUnmet describes the first rule that claims do not satisfy. It returns "" if they satisfy all rules.
func (rules claimRules) describeUnmet(claims identity.Claims) string {
	for _, rule := range rules {
		if rule.accepts(claims.Lookup(rule.name)) {
			continue
		}

		if len(rule.values) > 1 { // the client must not learn who else is allowed
			return "an accepted value of " + rule.name
		}
		return rule.name + "=" + rule.values[0]
	}
	return ""
}

// accepts reports whether the value of a claim satisfies the rule.
func (rule claimRule) accepts(claim any) bool {
	for _, want := range rule.values {
		if hasValue(claim, want) || (isScopeClaim(rule.name) && hasScopes(claim, want)) {
			return true
		}
	}
	return false
}

// isScopeClaim reports whether a claim is a space-separated list (RFC 8693, 4.2).
func isScopeClaim(name string) bool { return name == "scope" || name == "scp" }

// hasValue reports whether a claim equals want, or is a list that contains it.
func hasValue(claim any, want string) bool {
	equal := func(value any) bool {
		text, ok := identity.Format(value)
		return ok && text == want
	}
	if list, ok := claim.([]any); ok {
		return slices.ContainsFunc(list, equal)
	}
	return equal(claim)
}

// hasScopes reports whether a claim grants all the space-separated scopes of want, which must have at least one. The
// claim may be a list or a space-separated string.
func hasScopes(claim any, want string) bool {
	granted, _ := claim.(string)
	wantsAny := false
	for scope := range strings.FieldsSeq(want) {
		wantsAny = true
		isGranted := hasValue(claim, scope)
		for grantedScope := range strings.SplitSeq(granted, " ") {
			isGranted = isGranted || grantedScope == scope
		}
		if !isGranted {
			return false
		}
	}
	return wantsAny
}
