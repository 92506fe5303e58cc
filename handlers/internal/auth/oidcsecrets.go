package auth

import (
	"cmp"
	"context"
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
		return nil
	}

	if o.CookieSecret, err = expandSiteSecret(ctx, "cookie_secret", o.CookieSecret); err != nil {
		return fmt.Errorf("cookie_secret: %w", err)
	}
	return checkCookieSecret(o.CookieSecret)
}

// checkCookieSecret checks the value of the option cookie_secret.
func checkCookieSecret(secret string) error {
	if len(secret) >= minCookieSecret {
		return nil
	}
	return fmt.Errorf(
		"cookie_secret must have %d characters or more, because the session encryption key is derived from it",
		minCookieSecret,
	)
}

// SecretNeeds implements [policy.SecretChecker], for the secret that encrypts the cookies.
func (*OIDC) SecretNeeds(secret string) string {
	if len(secret) < minCookieSecret {
		return fmt.Sprintf("%d characters or more", minCookieSecret)
	}
	return ""
}

// currentSecrets returns the client secret, and the secret that encrypts the cookies.
func (o *OIDC) currentSecrets(r *http.Request) (clientSecret, cookieSecret string, err error) {
	clientSecret = o.ClientSecret
	if !o.env.Site {
		if clientSecret, err = o.env.Secret(r, o.Secret); err != nil {
			return "", "", err
		}
	}

	cookieSecret, err = o.currentCookieSecret(r, clientSecret)
	return clientSecret, cookieSecret, err
}

// currentCookieSecret returns the value of cookie_secret, or without that option, a secret that only the gateway knows.
// If either is unusable, nothing takes its place.
func (o *OIDC) currentCookieSecret(r *http.Request, clientSecret string) (string, error) {
	if o.CookieSecret == "" {
		return o.generatedCookieSecret(r.Context(), clientSecret)
	}
	if o.env.Site {
		return o.CookieSecret, nil
	}

	secret, err := o.env.Secret(r, o.CookieSecret)
	if err != nil {
		return "", err
	}
	if err := checkCookieSecret(secret); err != nil {
		return "", fmt.Errorf("secret %s: %w", o.CookieSecret, err)
	}
	return secret, nil
}

// generatedCookieSecret returns the secret for the cookies of a step without cookie_secret.
//
// All namespaces have one gateway key, so that they can share a session. The client secret keeps the steps of other
// namespaces from reading it. InternalURL keeps those that know the client secret from making one, with a provider of
// their own in the issuer's place.
func (o *OIDC) generatedCookieSecret(ctx context.Context, clientSecret string) (string, error) {
	key, err := o.gatewayKey()(ctx)
	if err != nil {
		return "", fmt.Errorf("there is no key for cookies: %w", err)
	}
	return key + "\x00" + o.InternalURL + "\x00" + clientSecret, nil
}
