package request

import (
	"net/http"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
)

// AccountOf returns the account and the plan of a request's subject. The account is zero for an anonymous request.
func AccountOf(r *http.Request) (_ ratelimit.Account, plan string) {
	who := IdentityOf(r)
	switch {
	case who.Subject == "":
		return ratelimit.Account{}, ""
	case who.Consumer != nil && who.Consumer.Name == who.Subject:
		return ratelimit.Account{Consumer: who.Subject}, who.Consumer.Plan
	case who.Realm != nil && *who.Realm != who.Issuer: // the token could name the issuer of another method
		who.Issuer = strings.TrimSpace(*who.Realm + " " + who.Issuer)
	}
	return ratelimit.Account{Issuer: who.Issuer, User: who.Subject}, who.Field("plan")
}
