// Package signedurl adds the policy signed-url to DGate. It admits requests whose URL has a valid signature and has not
// expired, such as download links that an application hands to its users.
package signedurl

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
)

const (
	checksCounter  = "signed_url_checks_total"
	signatureParam = "signature"
	minKeyLength   = 16
)

func init() {
	policy.Register(policy.Spec{
		Name:    "signed-url",
		Help:    "Requires a URL that is signed and has not expired. Other requests get 403.",
		Example: "signed-url: { secret: link-key, max_lifetime: 1h }",
		New:     func(env *policy.Env) policy.Handler { return &SignedURL{env: env} },
		Traits: policy.Traits{
			Phase:            policy.PhaseAuthentication,
			Guard:            policy.KnownGuard, // the audit lists the route as protected
			Rehearsal:        policy.Run,        // checking a signature has no side effects
			CredentialParams: []string{signatureParam},
		},
		Counters: []policy.Counter{{Name: checksCounter, Label: "result", Help: "Signed URLs checked, by result."}},
	})
}

// SignedURL is the handler of the policy. Its exported fields are the options.
type SignedURL struct {
	Secret      string         `json:"secret" required:"true" help:"Name of the secret that holds the signing key."`
	MaxLifetime caddy.Duration `json:"max_lifetime" default:"no limit" help:"Reject URLs that are valid for longer than this."`
	BindIP      bool           `json:"bind_ip" default:"false" help:"The signature also covers the client's IP address."`

	env *policy.Env
}

// Validate implements [caddy.Validator]. A step for which it fails is not stored.
func (s *SignedURL) Validate() error {
	if d := time.Duration(s.MaxLifetime); d != 0 && d < time.Minute {
		return policy.OptionError("max_lifetime", "must be at least 1m, not %s", d)
	}
	return nil
}

// SecretNeeds implements [policy.SecretChecker].
func (*SignedURL) SecretNeeds(key string) string {
	if len(key) < minKeyLength {
		return fmt.Sprintf("%d characters or more", minKeyLength)
	}
	return ""
}

// ServeHTTP implements [caddyhttp.MiddlewareHandler].
func (s *SignedURL) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	key, err := s.env.Secret(r, s.Secret) // read for each request, so that a new key applies at once
	if err != nil {
		return caddyhttp.Error(http.StatusServiceUnavailable, err)
	}
	if needs := s.SecretNeeds(key); needs != "" {
		return caddyhttp.Error(http.StatusServiceUnavailable, fmt.Errorf("the secret %s must have %s", s.Secret, needs))
	}

	query, signature, _ := strings.Cut(r.URL.RawQuery, "&"+signatureParam+"=")
	result, err := s.verify(r, key, query, signature)
	policy.Count(r, checksCounter, result)
	policy.Log(r, "signed_url", result)
	if err != nil {
		return caddyhttp.Error(http.StatusForbidden, err) // the client gets the status, and the log gets the reason
	}

	policy.Authenticate(r, s, map[string]string{"sub": r.URL.Query().Get("user")})
	r.URL.RawQuery = query // the upstream does not need the signature
	return next.ServeHTTP(w, r)
}

// verify checks the signature and the expiry. The result is the label of the counter.
func (s *SignedURL) verify(r *http.Request, key, query, signature string) (result string, _ error) {
	message := r.URL.EscapedPath() + "?" + query
	if s.BindIP {
		message += " " + policy.ClientIP(r)
	}
	if !hmac.Equal([]byte(signature), []byte(Sign(key, message))) {
		return "invalid", errors.New("the signature is missing or wrong")
	}
	seconds, err := strconv.ParseInt(r.URL.Query().Get("expires"), 10, 64)
	switch left := time.Until(time.Unix(seconds, 0)); {
	case err != nil:
		return "invalid", errors.New("expires is not a Unix time")
	case left <= 0:
		return "expired", errors.New("the URL has expired")
	case s.MaxLifetime > 0 && left > time.Duration(s.MaxLifetime):
		return "invalid", errors.New("the URL is valid for longer than max_lifetime")
	}
	return "valid", nil
}

// Sign returns the signature of a path and query, such as "/files/a.pdf?user=ada&expires=1800000000". With bind_ip,
// the message continues with a space and the client's IP address.
func Sign(key, message string) string {
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write([]byte(message))
	return hex.EncodeToString(mac.Sum(nil))
}

var (
	_ caddy.Validator      = (*SignedURL)(nil)
	_ policy.SecretChecker = (*SignedURL)(nil)
)
