package auth

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/auth/identity"
)

// checkIdentityHeaderNames validates the names of identity headers.
func checkIdentityHeaderNames(headers map[string]string) error {
	for header := range headers {
		// Only the name matters, so the value is a dummy. The error is reworded to name this option.
		if err := request.CheckGlobalHeader(header, "x"); err != nil {
			return errors.New(strings.Replace(err.Error(), "global_headers", "headers", 1))
		}
	}
	return nil
}

// checkClaimHeaders validates the option headers, which maps header names to claim names.
func checkClaimHeaders(headers map[string]string) error {
	for header, claim := range headers {
		// Catch an entry that was written the wrong way round, such as sub: X-User.
		headerIsClaimName := slices.Contains([]string{"sub", "email", "name", "preferred_username", "scope"}, header)
		if headerIsClaimName && strings.HasPrefix(strings.ToLower(claim), "x-") {
			return fmt.Errorf("headers: %s is a header and %s a claim: write %[1]s: %[2]s", claim, header)
		}
		if err := checkClaimName(claim); err != nil {
			return fmt.Errorf("headers: %s: %w", header, err)
		}
	}
	return checkIdentityHeaderNames(headers)
}

// checkClaimName rejects names that [identity.Claims.Lookup] can never find.
func checkClaimName(name string) error {
	if parts := strings.Split(name, "."); slices.Contains(parts, "") || parts[0] == "$" {
		return fmt.Errorf(
			"%q is not the name of a claim, such as email, or realm_access.roles for one within another", name,
		)
	}
	return nil
}

// setClaimHeaders sets each request header in headers to the value of its claim. It removes the client's own values,
// also where the claim is missing.
func setClaimHeaders(r *http.Request, claims identity.Claims, headers map[string]string) {
	request.DropConnectionFields(r.Header)
	for header, claim := range headers {
		r.Header.Del(header)
		request.StateOf(r).NoteVerifiedHeader(header)
		if text, ok := identity.Format(claims.Lookup(claim)); ok {
			r.Header.Set(header, text)
		}
	}
}

// withoutUnverifiedEmail returns the claims without email if email_verified is false, because a user can sign up with
// another person's address. The string "false" and the number 0 count as false. If email_verified is missing, as it is
// with many issuers, email is kept.
func withoutUnverifiedEmail(claims identity.Claims) identity.Claims {
	if verified := claims.Text("email_verified"); strings.EqualFold(verified, "false") || verified == "0" {
		claims = maps.Clone(claims)
		delete(claims, "email")
	}
	return claims
}
