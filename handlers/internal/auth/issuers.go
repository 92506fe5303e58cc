package auth

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/auth/jwt"
	"github.com/dgate-io/caddy-dgate/internal/lib/text/pemfile"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// issuerKey identifies the cached state of an issuer. Handlers with equal keys share it, also across reloads, so it
// remains available while the issuer is down.
type issuerKey struct {
	jwks, issuer, internalURL, clientID, ca string
	sendIssuerHost                          bool
}

// issuerState is kept until the last handler that uses it is cleaned up.
type issuerState struct {
	transport *http.Transport
	keys      *jwt.Remote
	provider  *provider // nil without a client ID
}

// Destruct implements [caddy.Destructor].
func (s *issuerState) Destruct() error {
	s.transport.CloseIdleConnections()
	return nil
}

// issuerRef is a handler's reference to an [issuerState].
type issuerRef struct {
	pool *caddy.UsagePool // nil while no state is acquired
	key  issuerKey
}

// acquire returns the shared state for key, and creates it if no other handler uses it. The caller must call release.
func (ref *issuerRef) acquire(env *policy.Env, key issuerKey) (_ *issuerState, err error) {
	var roots *x509.CertPool
	if key.ca != "" {
		if !strings.HasPrefix(strings.ToLower(cmp.Or(key.jwks, key.internalURL, key.issuer)), "https:") {
			return nil, errors.New("ca requires an https URL")
		}
		if key.ca, err = expandIfOnSite(env, key.ca); err != nil {
			return nil, fmt.Errorf("ca: %w", err)
		}
		if roots, err = parseRoots(key.ca); err != nil {
			return nil, fmt.Errorf("ca %w", err)
		}
	}

	// All handlers of the environment share one pool. As with context values, a private type serves as its key.
	type poolKey struct{}
	ref.pool = policy.Shared(env, poolKey{}, caddy.NewUsagePool)
	ref.key = key
	value, _, err := ref.pool.LoadOrNew(key, func() (caddy.Destructor, error) {
		return newIssuerState(key, env.Transport(), roots), nil
	})
	return value.(*issuerState), err
}

// newIssuerState returns the state for an issuer that is reached through transport, which it takes over. Unless roots
// is nil, the transport trusts only those certificates.
func newIssuerState(key issuerKey, transport *http.Transport, roots *x509.CertPool) *issuerState {
	if roots != nil {
		transport.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	}

	client := jwt.NewIssuerClient(internalTransport{
		next:           transport,
		toInternal:     newOriginMap(key.issuer, key.internalURL),
		sendIssuerHost: key.sendIssuerHost,
	})
	s := &issuerState{transport: transport, keys: jwt.NewRemoteKeySet(key.jwks, key.issuer, client)}
	if key.clientID != "" {
		s.provider = newProvider(key, client, s.keys)
	}
	return s
}

// release gives up the reference. It does nothing if there is none.
func (ref *issuerRef) release() (err error) {
	if ref.pool != nil {
		_, err = ref.pool.Delete(ref.key)
		ref.pool = nil
	}
	return err
}

// parseRoots parses PEM certificates. The error continues a sentence that begins with the option's name.
func parseRoots(text string) (*x509.CertPool, error) {
	blocks, err := pemfile.Decode(text)
	if err != nil {
		return nil, err
	}
	if len(blocks) == 0 {
		return nil, errors.New(
			"must contain PEM certificates, not a file name; a site can read a file with {file.<path>}",
		)
	}

	roots := x509.NewCertPool()
	for i, block := range blocks {
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf(
				"must contain only certificates, but PEM block %d (%s) is not a valid one", i+1, block.Type,
			)
		}
		roots.AddCert(cert)
	}
	return roots, nil
}

// expandIfOnSite replaces the placeholders in text, but only for a directive of a Caddyfile site, because the author of
// a resource may not read files or the environment.
func expandIfOnSite(env *policy.Env, text string) (string, error) {
	if !env.Site {
		return text, nil
	}
	const errOnEmpty, errOnUnknown = true, true
	return caddy.NewReplacer().ReplaceOrErr(text, errOnEmpty, errOnUnknown)
}

// expandSiteSecret replaces the placeholders in a secret option of a site, and warns if the result could be guessed.
func expandSiteSecret(ctx caddy.Context, option, text string) (string, error) {
	const errOnEmpty, errOnUnknown = true, true
	text, err := caddy.NewReplacer().ReplaceOrErr(text, errOnEmpty, errOnUnknown)
	if err == nil && resource.IsUnexpandedReference(text) {
		ctx.Logger().Warn(
			option+" "+resource.UnexpandedProblem, zap.String("rule", string(lint.GuessableCredential)),
		)
	}
	return text, err
}

func checkURL(option, text string) error {
	if u, err := url.Parse(text); err != nil || !isWebURL(u) {
		return fmt.Errorf("%s: %q must be a URL such as https://id.example.com/", option, text)
	}
	return nil
}

// isWebURL reports whether u is an absolute http or https URL.
func isWebURL(u *url.URL) bool { return (u.Scheme == "https" || u.Scheme == "http") && u.Host != "" }
