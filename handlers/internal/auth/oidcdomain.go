package auth

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"

	"golang.org/x/net/publicsuffix"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
)

// provisionCookieDomain normalizes CookieDomain, and rejects what browsers would not accept.
func (o *OIDC) provisionCookieDomain() error {
	if o.CookieDomain == "" {
		return nil
	}

	cookie := http.Cookie{Name: "session", Domain: o.CookieDomain}
	domain := normalizeCookieDomain(o.CookieDomain)
	if cookie.Valid() != nil || net.ParseIP(domain) != nil || strings.HasSuffix(domain, ".") {
		return fmt.Errorf("cookie_domain: %q must be a domain name such as example.com", o.CookieDomain)
	}
	if suffix, _ := publicsuffix.PublicSuffix(domain); suffix == domain {
		return fmt.Errorf("cookie_domain: %s is a public suffix: name your own domain, such as shop.%[1]s", domain)
	}
	if isHostCookie(o.Cookie) {
		return errors.New("cookie_domain: a __Host- cookie cannot have a domain: begin cookie with __Secure- instead")
	}

	o.CookieDomain = domain
	return nil
}

func normalizeCookieDomain(domain string) string {
	return strings.ToLower(strings.TrimPrefix(domain, "."))
}

// checkCookieHost fails if a browser would drop the session cookie from the requested host, and log in endlessly.
func (o *OIDC) checkCookieHost(r *http.Request) error {
	host := strings.ToLower(request.Origin(r).Hostname())
	if o.CookieDomain != "" && !strings.HasSuffix("."+host, "."+o.CookieDomain) {
		return fmt.Errorf("the host %q is outside cookie_domain %s: give it a step of its own", host, o.CookieDomain)
	}
	return nil
}

// isHostCookie reports whether browsers accept a cookie of this name only for one whole host.
func isHostCookie(name string) bool { return strings.HasPrefix(strings.ToLower(name), "__host-") }
