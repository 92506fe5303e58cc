package adminext

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/internal/auth/identity"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// RoleGrant gives a role to the users who have a claim.
type RoleGrant struct {
	// The role: `read`, `write` or `admin`. Required.
	Role string `json:"role,omitempty"`
	// Name of the claim, such as `groups`. Dots select nested claims, as in `realm_access.roles`. Required.
	Claim string `json:"claim,omitempty"`
	// Accepted values. One must equal the claim, an element if it is a list, or a key if it is an object. Required.
	Values []string `json:"values,omitempty"`
	// Namespaces that the role applies to. `admin` cannot be limited. Default: all.
	Namespaces []string `json:"namespaces,omitempty"`
}

// scope returns the namespaces that the grant applies to.
func (g RoleGrant) scope() []string {
	if g.Namespaces == nil {
		return []string{resource.AllNamespaces}
	}
	return slices.Clone(g.Namespaces)
}

func (g RoleGrant) validate() error {
	errs := (&resource.Token{Role: g.Role, Namespaces: g.scope()}).CheckRights()
	if g.Role == resource.RoleKeys {
		errs = append(errs, errors.New("the role keys is only for tokens: use read, write or admin"))
	}

	if g.Claim == "" || len(g.Values) == 0 || slices.Contains(g.Values, "") {
		errs = append(errs, errors.New("a claim and its values are required, such as: claim groups developers"))
	}
	for _, value := range g.Values {
		if value == "*" || strings.Contains(value, "{env.") {
			errs = append(errs, fmt.Errorf(
				"the value %q would be compared literally: write exact values, or {$NAME} in a Caddyfile", value,
			))
		}
	}

	return errors.Join(errs...)
}

func (g RoleGrant) matches(claims identity.Claims) bool {
	return slices.ContainsFunc(
		claims.GrantedValues(g.Claim),
		func(item string) bool { return slices.Contains(g.Values, item) },
	)
}

func (s *Site) checkRoles() error {
	var errs []error
	if s.Roles != nil && len(s.Roles) == 0 {
		errs = append(errs, errors.New("roles is empty: add an entry, or remove it"))
	}
	if s.Roles != nil && s.RequireToken {
		errs = append(errs, errors.New(
			"require_token would reject the users who have a role: remove it; everyone else still needs a token",
		))
	}

	for i, g := range s.Roles {
		if err := g.validate(); err != nil {
			errs = append(errs, fmt.Errorf("roles[%d]: %w", i, err))
		}
	}
	return errors.Join(errs...)
}

// rightsOfUser returns the rights of the highest role that the user's claims match. The namespaces of lower roles do
// not count, because the higher role would then apply to them.
func (s *Site) rightsOfUser(r *http.Request) (*rights, error) {
	claims := verifiedClaimsOf(r)
	if claims == nil {
		return nil, resource.Errorf(
			resource.Unauthorized,
			"a login with dgate_oidc or a bearer token is needed: Authorization: Bearer <token>",
		)
	}

	for _, role := range slices.Backward(resource.Roles) {
		var namespaces []string
		for _, grant := range s.Roles {
			if grant.Role == role && grant.matches(claims) {
				namespaces = append(namespaces, grant.scope()...)
			}
		}

		if slices.Contains(namespaces, resource.AllNamespaces) {
			namespaces = []string{resource.AllNamespaces}
		}
		if len(namespaces) > 0 {
			slices.Sort(namespaces)
			return &rights{Author: authenticatedUser(r), Role: role, Namespaces: slices.Compact(namespaces)}, nil
		}
	}

	return nil, forbidden(
		"%s has no role: no claim of this login matches a role of dgate_admin; ask an administrator for access, "+
			"or try again in a minute if the login provider has been failing",
		authenticatedUser(r),
	)
}

// verifiedClaimsOf returns the claims that an earlier handler has verified, or nil. Placeholders cannot serve here:
// they join lists with spaces, so the group "Billing Admins" would look like two.
func verifiedClaimsOf(r *http.Request) identity.Claims {
	if state, ok := caddyhttp.GetVar(r.Context(), "dgate.trace").(identity.ClaimsHolder); ok {
		return state.VerifiedClaims()
	}
	return nil
}
