package identity

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// ClaimsHolder is the state that the gateway's handlers keep for a request, as the admin API sees it. A request without
// one has no verified claims.
type ClaimsHolder interface {
	// VerifiedClaims returns the claims of the user, or nil.
	VerifiedClaims() Claims
	// HasConsumer reports whether the request has a valid API key.
	HasConsumer() bool
}

// Claims are what an issuer says about a user, as decoded JSON with numbers of type [json.Number]. Requests with the
// same token share them, so they must not be changed.
type Claims map[string]any

// Words is a claim that is a string for modules, and a space-separated list for conditions.
type Words string

// Lookup returns a claim, or nil. Dots separate nested names. Names can contain dots too, so the longest match
// wins.
func (c Claims) Lookup(name string) any {
	if claim, ok := c[name]; ok {
		return claim
	}
	for dot := strings.LastIndexByte(name, '.'); dot > 0; dot = strings.LastIndexByte(name[:dot], '.') {
		if inner, ok := c[name[:dot]].(map[string]any); ok {
			if claim := Claims(inner).Lookup(name[dot+1:]); claim != nil {
				return claim
			}
		}
	}
	return nil
}

// Text returns a claim as a header value. It is "" if the claim is missing or [Format] cannot represent it.
func (c Claims) Text(name string) string {
	if text, ok := Format(c.Lookup(name)); ok {
		return text
	}
	return ""
}

// Format formats a claim as a header value. Lists are joined with spaces, like scopes. ok is false for an object, for
// null, and for text with control characters.
func Format(value any) (text string, ok bool) {
	switch v := value.(type) {
	case string:
		text = v
	case json.Number:
		text = string(v)
	case Words:
		text = string(v)
	case bool:
		text = strconv.FormatBool(v)
	case []any:
		parts := make([]string, len(v))
		for i, item := range v {
			if parts[i], ok = Format(item); !ok {
				return "", false
			}
		}
		text = strings.Join(parts, " ")
	default:
		return "", false
	}
	return text, !strings.ContainsFunc(text, func(c rune) bool { return c < ' ' || c == 0x7f })
}

// OpaqueText formats a claim that has no placeholder value, such as an object, so that conditions see that it is set.
// It returns "" for a claim that is missing, or that [Format] can represent.
func (c Claims) OpaqueText(name string) string {
	claim := c.Lookup(name)
	if _, ok := Format(claim); ok || claim == nil {
		return ""
	}
	return fmt.Sprint(claim)
}

// GrantedValues returns the values that a claim grants: its [Claims.AsList], without those keys of an object whose
// value is false or null.
func (c Claims) GrantedValues(name string) []string {
	object, isObject := c.Lookup(name).(map[string]any)
	return slices.DeleteFunc(c.AsList(name), func(key string) bool {
		return isObject && (object[key] == nil || object[key] == false)
	})
}

// AsList returns a claim as a list, for the operator `in` of conditions: the items of a list, the keys of an object,
// the words of a scope, or else its one value.
func (c Claims) AsList(name string) (items []string) {
	claim := c.Lookup(name)
	if text, ok := claim.(string); ok && (name == "scope" || name == "scp") {
		return strings.Split(text, " ")
	}
	if words, ok := claim.(Words); ok {
		return strings.Fields(string(words))
	}
	if object, ok := claim.(map[string]any); ok {
		return slices.Sorted(maps.Keys(object))
	}

	list, ok := claim.([]any)
	if !ok {
		list = []any{claim}
	}
	for _, item := range list {
		if text, ok := Format(item); ok {
			items = append(items, text)
		}
	}
	return items
}

// Items is like [Identity.Field], but returns a list. It is for an entry of identityHeaders that has its own separator.
// The caller may change the result.
func (who Identity) Items(name string) []string {
	switch name {
	case "sub", "id", "consumer", "key", "plan":
		return []string{who.Field(name)}
	case "tags":
		if who.Consumer != nil {
			return slices.Clone(who.Consumer.Tags)
		}
	}
	return who.Claims.GrantedValues(name)
}
