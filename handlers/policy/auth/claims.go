package auth

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
)

// checkHeaders validates the names of identity headers.
func checkHeaders(headers map[string]string) error {
	for header := range headers {
		if err := request.CheckGlobalHeader(header, "x"); err != nil {
			return errors.New(strings.Replace(err.Error(), "global_headers", "headers", 1))
		}
	}
	return nil
}

func checkClaimHeaders(headers map[string]string) error {
	for header, claim := range headers {
		if slices.Contains([]string{"sub", "email", "name", "preferred_username", "scope"}, header) &&
			strings.HasPrefix(strings.ToLower(claim), "x-") {
			return fmt.Errorf("headers: %s is a header and %s a claim: write %[1]s: %[2]s", claim, header)
		}
		if err := checkClaimName(claim); err != nil {
			return fmt.Errorf("headers: %s: %w", header, err)
		}
	}
	return checkHeaders(headers)
}

// checkClaimName rejects names that [lookupClaim] can never find.
func checkClaimName(name string) error {
	if parts := strings.Split(name, "."); slices.Contains(parts, "") || parts[0] == "$" {
		return fmt.Errorf(
			"%q is not the name of a claim, such as email, or realm_access.roles for one within another", name,
		)
	}
	return nil
}

// lookupClaim returns a claim, or nil. Dots separate nested names. Names can contain dots too, so the longest match
// wins.
func lookupClaim(claims map[string]any, name string) any {
	if claim, ok := claims[name]; ok {
		return claim
	}
	for dot := strings.LastIndexByte(name, '.'); dot > 0; dot = strings.LastIndexByte(name[:dot], '.') {
		if inner, ok := claims[name[:dot]].(map[string]any); ok {
			if claim := lookupClaim(inner, name[dot+1:]); claim != nil {
				return claim
			}
		}
	}
	return nil
}

// identify makes verified claims available to the upstream, later handlers, modules and logs.
func identify(r *http.Request, claims map[string]any, headers map[string]string) {
	state := request.StateOf(r)
	state.State.Claims, state.User = claims, claimSet(claims)
	request.DropConnectionFields(r.Header)
	for header, claim := range headers {
		r.Header.Del(header)
		if text, ok := claimString(lookupClaim(claims, claim)); ok {
			r.Header.Set(header, text)
		}
	}
	if repl, ok := r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer); ok {
		// Claims are looked up on demand, so a later token replaces them all. Static values, such as the plan of an API
		// key, take precedence: they stay unless the token has a claim of the same name.
		for claim, value := range claims {
			if _, isObject := value.(map[string]any); value != nil && !isObject {
				repl.Delete("http.auth.user." + claim)
			}
		}
		subject, _ := claimString(claims["sub"])
		repl.Set("http.auth.user.id", subject)
	}
}

// claimSet is the source of {http.auth.user.*} for a token.
type claimSet map[string]any

// Placeholder implements [request.Placeholders]. A missing claim is the empty string.
func (c claimSet) Placeholder(name string) (any, bool) {
	if name == "id" {
		name = "sub"
	}
	if text, ok := claimString(lookupClaim(c, name)); ok {
		return text, true
	}
	return "", true
}

// claimString formats a claim as a header value. Lists are joined with spaces, like scopes.
func claimString(value any) (text string, ok bool) {
	switch v := value.(type) {
	case string:
		text = v
	case json.Number:
		text = string(v)
	case bool:
		text = strconv.FormatBool(v)
	case []any:
		parts := make([]string, len(v))
		for i, each := range v {
			if parts[i], ok = claimString(each); !ok {
				return "", false
			}
		}
		text = strings.Join(parts, " ")
	default:
		return "", false
	}
	return text, !strings.ContainsFunc(text, func(c rune) bool { return c < ' ' || c == 0x7f })
}

// Opaque formats a claim that has no placeholder value, such as an object, so that conditions see that it is set.
func (c claimSet) Opaque(name string) string {
	claim := lookupClaim(c, name)
	if _, ok := claimString(claim); ok || claim == nil {
		return ""
	}
	return fmt.Sprint(claim)
}

// List returns the items of a list claim, the keys of an object, or scopes, for the operator in of conditions.
func (c claimSet) List(name string) (items []string) {
	claim := lookupClaim(c, name)
	if text, ok := claim.(string); ok && (name == "scope" || name == "scp") {
		return strings.Split(text, " ")
	}
	if object, ok := claim.(map[string]any); ok {
		return slices.Collect(maps.Keys(object))
	}
	list, ok := claim.([]any)
	if !ok {
		list = []any{claim}
	}
	for _, item := range list {
		if text, ok := claimString(item); ok {
			items = append(items, text)
		}
	}
	return items
}
