package jwt

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// TenantPlaceholder stands for the claim tid in the issuer of a multi-tenant Microsoft Entra ID endpoint.
const TenantPlaceholder = "{tenantid}"

var guid = regexp.MustCompile(`^(?i)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// CheckTenants validates the option tenants, which is nil if it is not set.
func CheckTenants(issuer string, tenants []string) error {
	switch {
	case tenants == nil:
	case issuer == "":
		return errors.New("tenants requires issuer")
	case len(tenants) == 0:
		return errors.New("tenants must list at least one tenant ID")
	}

	for _, tenant := range tenants {
		if !guid.MatchString(tenant) {
			return fmt.Errorf("tenants: %q must be a tenant ID, the GUID in the claim tid", tenant)
		}
	}
	return nil
}

// TenantIssuer returns the issuer that a multi-tenant endpoint, such as https://login.microsoftonline.com/common/v2.0,
// uses for one tenant. Other issuers are returned unchanged.
func TenantIssuer(issuer, tenant string) string {
	const tenantSegment = 3 // the first path segment, after "https:", "" and the host
	parts := strings.Split(issuer, "/")
	if len(parts) <= tenantSegment ||
		!slices.Contains([]string{"common", "organizations", TenantPlaceholder}, parts[tenantSegment]) {
		return issuer
	}
	parts[tenantSegment] = tenant
	return strings.Join(parts, "/")
}

// IsGoogle reports whether issuer is one of the two spellings that Google uses in its tokens.
func IsGoogle(issuer string) bool {
	return strings.TrimPrefix(issuer, "https://") == "accounts.google.com"
}

// CheckIssuer checks that claims are from an issuer, unless it is empty, and from one of its tenants, if any are
// listed. The error is an [*InvalidError].
func CheckIssuer(claims map[string]any, issuer string, tenants []string) error {
	got, _ := claims["iss"].(string)
	tenant, _ := claims["tid"].(string)
	sameIssuer := got == issuer || (IsGoogle(issuer) && IsGoogle(got))
	if len(tenants) == 0 && (issuer == "" || sameIssuer) {
		return nil
	}

	if got != TenantIssuer(issuer, tenant) {
		return invalid("the token is from another issuer")
	}
	if !slices.ContainsFunc(tenants, func(allowed string) bool { return strings.EqualFold(allowed, tenant) }) {
		return invalid("the token is from a tenant that is not listed in tenants")
	}
	return nil
}

// CheckDiscoveredIssuer checks the issuer of a discovery document against the configured one. A multi-tenant endpoint
// may publish its issuer with [TenantPlaceholder].
func CheckDiscoveredIssuer(got, issuer string) error {
	if got != issuer && got != TenantIssuer(issuer, TenantPlaceholder) {
		return fmt.Errorf("the discovery document has the issuer %q, expected %q", got, issuer)
	}
	return nil
}

// IsMultiTenant reports whether issuer is a shared endpoint of Entra ID, judging by its URL alone.
func IsMultiTenant(issuer string) bool {
	return TenantIssuer(issuer, "") != issuer && slices.ContainsFunc(
		[]string{"/v2.0", ".microsoftonline.", ".windows.net/", TenantPlaceholder},
		func(part string) bool { return strings.Contains(issuer, part) },
	)
}
