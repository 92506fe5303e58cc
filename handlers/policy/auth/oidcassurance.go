package auth

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/identity"
	"github.com/dgate-io/caddy-dgate/internal/jwt"
)

// assurance is how recent and how strong a login must be. The parameters that ask for it pass through the browser,
// where the user can remove them, so the ID token must confirm them (OpenID Connect Core 1.0, 3.1.3.7).
type assurance struct {
	MaxAge *uint64  `json:",omitempty"` // in seconds
	ACR    []string `json:",omitempty"` // one must match
}

// assuranceOf reads the parameters max_age and acr_values. A malformed max_age gets a warning instead of an error,
// because stored steps can have one.
func assuranceOf(params map[string]string) assurance {
	a := assurance{ACR: strings.Fields(params["acr_values"])}
	if seconds, err := strconv.ParseUint(params["max_age"], 10, 64); err == nil {
		a.MaxAge = &seconds
	}
	return a
}

// check says why the login with these claims is not good enough, or returns nil.
func (a assurance) check(claims identity.Claims) error {
	if len(a.ACR) > 0 && !slices.Contains(a.ACR, claims.Text("acr")) {
		return fmt.Errorf("the login has the acr %q, which is not in params.acr_values", claims.Text("acr"))
	}
	if a.MaxAge == nil {
		return nil
	}
	loggedIn, err := strconv.ParseFloat(claims.Text("auth_time"), 64)
	if err != nil {
		return errors.New("the ID token has no auth_time, which params.max_age requires")
	}
	now := float64(time.Now().Unix())
	// No session could meet a max_age of 0. It asks for a token that was issued for a new login.
	if issued, err := strconv.ParseFloat(claims.Text("iat"), 64); err == nil && *a.MaxAge == 0 {
		now = issued
	}
	if now-loggedIn > float64(*a.MaxAge)+jwt.Leeway.Seconds() {
		return errors.New("the login is older than params.max_age")
	}
	return nil
}
