package request

import (
	"net/http"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
)

// AccountOf returns the account and the plan of a request's subject. The account is zero for an anonymous request.
func AccountOf(r *http.Request) (_ ratelimit.Account, plan string) {
	who := IdentityOf(r)
	switch key := who.Key(); {
	case key.Subject == "":
		return ratelimit.Account{}, ""
	case key.IsConsumer():
		return ratelimit.Account{Consumer: key.Subject}, who.Consumer.Plan
	default:
		return ratelimit.Account{Issuer: strings.TrimSpace(who.ReportedIssuer()), User: key.Subject}, who.Field("plan")
	}
}

// PayerOf is like [AccountOf], but returns the consumer if the request has an API key: an application pays for its
// users.
func PayerOf(r *http.Request) (_ ratelimit.Account, plan string) {
	if c := StateOf(r).Script.Identity.Consumer; c != nil {
		return ratelimit.Account{Consumer: c.Name}, c.Plan
	}
	return AccountOf(r)
}
