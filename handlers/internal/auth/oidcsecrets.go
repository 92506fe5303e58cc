package auth

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// minCookieSecret is the minimum length of the secret that encrypts cookies. A shorter one could be brute-forced from a
// cookie.
const minCookieSecret = 16

// provisionSecrets checks that the secrets are given in the right way: by value in a Caddyfile site, and by name in a
// stored resource.
func (o *OIDC) provisionSecrets(ctx caddy.Context) (err error) {
	if o.env.Site {
		err = o.expandSiteSecrets(ctx)
	} else {
		err = o.checkSecretNames()
	}
	if err != nil {
		return err
	}

	if o.CookieSecret == cmp.Or(o.Secret, o.ClientSecret) {
		return errors.New("cookie_secret is the client secret: give it a random value of its own")
	}
	return nil
}

func (o *OIDC) checkSecretNames() error {
	if o.ClientSecret != "" {
		return errors.New(
			"client_secret could be read by everybody who can read resources: store it in a secret, and write its name as secret",
		)
	}
	if o.Secret == "" {
		return errors.New("secret is required, the name of a DGate secret that has the client secret")
	}
	if o.CookieSecret == "" {
		return nil
	}

	// The error does not repeat the text, which may be the value.
	named := resource.Secret{Name: o.CookieSecret, Namespace: "default", Data: "any"}
	if named.Validate() != nil {
		return errors.New("cookie_secret must be the name of a DGate secret: store the value in one")
	}
	return nil
}

// expandSiteSecrets replaces the placeholders in ClientSecret and CookieSecret, and validates the results.
func (o *OIDC) expandSiteSecrets(ctx caddy.Context) (err error) {
	if o.Secret != "" {
		return errors.New("secret is for resources: on a site, use client_secret, such as {env.CLIENT_SECRET}")
	}
	if o.ClientSecret == "" {
		return errors.New("client_secret is required, such as {env.CLIENT_SECRET}")
	}

	if o.ClientSecret, err = expandSiteSecret(ctx, "client_secret", o.ClientSecret); err != nil {
		return fmt.Errorf("client_secret: %w", err)
	}
	if o.CookieSecret == "" {
		return o.checkSecretLength(o.ClientSecret)
	}

	if o.CookieSecret, err = expandSiteSecret(ctx, "cookie_secret", o.CookieSecret); err != nil {
		return fmt.Errorf("cookie_secret: %w", err)
	}
	return o.checkSecretLength(o.CookieSecret)
}

// checkSecretLength checks the secret that encrypts the cookies.
func (o *OIDC) checkSecretLength(secret string) error {
	if len(secret) >= minCookieSecret {
		return nil
	}

	option := "the client secret"
	if o.CookieSecret != "" {
		option = "cookie_secret"
	}
	return fmt.Errorf(
		"%s must have %d characters or more, because the session encryption key is derived from it",
		option, minCookieSecret,
	)
}

// SecretNeeds implements [policy.SecretChecker], for the secret that encrypts the cookies.
func (*OIDC) SecretNeeds(secret string) string {
	if len(secret) < minCookieSecret {
		return fmt.Sprintf("%d characters or more", minCookieSecret)
	}
	return ""
}

// currentSecrets returns the client secret, and the secret that encrypts the cookies. They are the same only without
// the option cookie_secret: if its secret is unusable, requests fail.
func (o *OIDC) currentSecrets(r *http.Request) (clientSecret, cookieSecret string, err error) {
	if o.env.Site {
		return o.ClientSecret, cmp.Or(o.CookieSecret, o.ClientSecret), nil
	}

	if clientSecret, err = o.env.Secret(r, o.Secret); err != nil {
		return "", "", err
	}

	cookieSecret = clientSecret
	if o.CookieSecret != "" {
		if cookieSecret, err = o.env.Secret(r, o.CookieSecret); err != nil {
			return "", "", err
		}
	}

	if err := o.checkSecretLength(cookieSecret); err != nil {
		return "", "", fmt.Errorf("secret %s: %w", cmp.Or(o.CookieSecret, o.Secret), err)
	}
	return clientSecret, cookieSecret, nil
}
