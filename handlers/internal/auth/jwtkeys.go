package auth

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/auth/jwt"
)

// provisionKeys checks that the options select exactly one source of keys, and sets it up. Which secret option is
// allowed depends on j.env.Site, which is set for a directive in a Caddyfile, and unset for a step in a resource.
func (j *JWT) provisionKeys(ctx caddy.Context) error {
	if err := j.checkKeyOptions(); err != nil {
		return err
	}

	switch {
	case j.Key != "":
		return j.usePublicKey()
	case j.JWKS != "":
		if err := checkURL("jwks", j.JWKS); err != nil {
			return err
		}
		return j.useRemoteKeys(issuerKey{jwks: j.JWKS, ca: j.CA})
	case j.SharedSecret != "":
		return j.useSharedSecret(ctx)
	case j.Secret != "":
		if j.env.Site {
			return errors.New("secret is for resources: on a site, use shared_secret, such as {env.JWT_SECRET}")
		}
		return nil // secretKeys reads the secret for each request
	case j.Issuer != "":
		if err := checkURL("issuer", j.Issuer); err != nil {
			return fmt.Errorf("%w, or jwks, key or secret must say where its keys are", err)
		}
		return j.useRemoteKeys(issuerKey{issuer: j.Issuer, ca: j.CA})
	}
	return errors.New("issuer, jwks, key or secret is required")
}

// fetchesKeys reports whether the options select the keys of a provider. It does not need Provision.
func (j *JWT) fetchesKeys() bool {
	hasOwnKey := j.Key != "" || j.Secret != "" || j.SharedSecret != ""
	return !hasOwnKey && (j.JWKS != "" || j.Issuer != "")
}

// checkKeyOptions rejects several sources of keys, and a CA for a source that fetches nothing.
func (j *JWT) checkKeyOptions() error {
	candidates := [...]struct{ name, value string }{
		{"key", j.Key}, {"jwks", j.JWKS}, {"secret", j.Secret}, {"shared_secret", j.SharedSecret},
	}
	var sources []string
	for _, option := range candidates {
		if option.value != "" {
			sources = append(sources, option.name)
		}
	}

	if len(sources) > 1 {
		return fmt.Errorf("%s exclude each other", strings.Join(sources, " and "))
	}
	if j.CA != "" && j.JWKS == "" && len(sources) > 0 {
		return fmt.Errorf("ca has no effect with %s, because no keys are fetched: remove it", sources[0])
	}
	return nil
}

// usePublicKey makes the handler verify tokens with the option key.
func (j *JWT) usePublicKey() error {
	publicKey, err := expandIfOnSite(j.env, j.Key)
	if err != nil {
		return fmt.Errorf("key: %w", err)
	}
	if j.keys, err = jwt.ParsePublicKey(publicKey); err != nil {
		return fmt.Errorf("key %w", err)
	}
	return nil
}

// useSharedSecret makes the handler verify tokens with the option shared_secret, which only a site may use.
func (j *JWT) useSharedSecret(ctx caddy.Context) error {
	if !j.env.Site {
		return errors.New(
			"shared_secret could be read by everybody who can read resources: store it in a secret, and write its name as secret",
		)
	}

	secret, err := expandSiteSecret(ctx, "shared_secret", j.SharedSecret)
	if err != nil {
		return fmt.Errorf("shared_secret: %w", err)
	}
	if j.keys, err = jwt.NewSecretKeys([]byte(secret)); err != nil {
		return fmt.Errorf("shared_secret: %w", err)
	}
	return nil
}

// useRemoteKeys makes the handler verify tokens with the fetched keys of an issuer.
func (j *JWT) useRemoteKeys(key issuerKey) error {
	shared, err := j.issuerRef.acquire(j.env, key)
	if err == nil {
		j.keys = shared.keys
	}
	return err
}

// reportKeyFetch records the result of the last fetch of the issuer's keys, if any, and returns its error. It runs for
// each request, because namespaces share the keys, and each must learn of a failure.
func (j *JWT) reportKeyFetch(ctx context.Context) error {
	remote, ok := j.keys.(*jwt.Remote)
	if !ok {
		return nil
	}

	subject := request.SubjectOf(ctx, "JWKS", remote.Name())
	if dropped := remote.Dropped(); dropped != "" {
		j.events.Warn(ctx, subject, jwt.DroppedKeysMessage, dropped)
	}

	err := remote.Problem()
	j.events.RecordAttempt(ctx, subject, err)
	return err
}

// secretKeys returns the current value of the secret as a key.
func (j *JWT) secretKeys(r *http.Request) (jwt.Keys, error) {
	value, err := j.env.Secret(r, j.Secret)
	if err != nil {
		return nil, err
	}
	keys, err := jwt.NewSecretKeys([]byte(value))
	if err != nil {
		return nil, fmt.Errorf("secret %s: %w", j.Secret, err)
	}
	return keys, nil
}

// SecretNeeds implements [policy.SecretChecker].
func (*JWT) SecretNeeds(secret string) string {
	if _, err := jwt.NewSecretKeys([]byte(secret)); err != nil {
		return fmt.Sprintf("%d bytes or more, and be no key in PEM", jwt.MinSecret)
	}
	return ""
}
