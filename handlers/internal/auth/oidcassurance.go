package auth

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/auth/identity"
	"github.com/dgate-io/caddy-dgate/internal/auth/jwt"
)

// assurance is how recent and how strong a login must be. The parameters that ask for it pass through the browser,
// where the user can remove them, so the ID token must confirm them (OpenID Connect Core 1.0, 3.1.3.7).
type assurance struct {
	MaxAge *uint64  `json:",omitempty"` // in seconds
	ACR    []string `json:",omitempty"` // one must match
}

// The authorization parameters that are enforced.
const (
	paramMaxAge    = "max_age"
	paramACRValues = "acr_values"
)

// assuranceOf reads the parameters max_age and acr_values, unless hints lists them. [OIDC.Findings] reports a malformed
// max_age.
func assuranceOf(params map[string]string, hints []string) (a assurance) {
	if !slices.Contains(hints, paramACRValues) {
		a.ACR = slices.DeleteFunc(strings.Fields(params[paramACRValues]), selectsLoginPage)
	}
	seconds, err := strconv.ParseUint(params[paramMaxAge], 10, 64)
	if err == nil && !slices.Contains(hints, paramMaxAge) {
		a.MaxAge = &seconds
	}
	return a
}

// selectsLoginPage reports whether an entry of acr_values is one that IdentityServer defines to choose a login page,
// and not a strength of authentication. Such entries are never enforced, even without the option hints, which a cluster
// accepts only after its upgrade.
func selectsLoginPage(value string) bool {
	return strings.HasPrefix(value, "idp:") || strings.HasPrefix(value, "tenant:")
}

// check returns an error if the login with these claims is too weak or too old.
func (a assurance) check(claims identity.Claims) error {
	if len(a.ACR) > 0 && !slices.Contains(a.ACR, claims.Text("acr")) {
		return fmt.Errorf("the login has the acr %q, which is not in params.acr_values", claims.Text("acr"))
	}

	if a.MaxAge == nil {
		return nil
	}
	authTime, err := strconv.ParseFloat(claims.Text("auth_time"), 64)
	if err != nil {
		return errors.New("the ID token has no auth_time, which params.max_age requires")
	}

	// The age of the login is measured up to now. But no session could meet a max_age of 0, which asks for a token that
	// was issued for a new login. The age is then measured up to the time of issue.
	measuredAt := float64(time.Now().Unix())
	if issued, err := strconv.ParseFloat(claims.Text("iat"), 64); err == nil && *a.MaxAge == 0 {
		measuredAt = issued
	}

	if measuredAt-authTime > float64(*a.MaxAge)+jwt.Leeway.Seconds() {
		return errors.New("the login is older than params.max_age")
	}
	return nil
}
