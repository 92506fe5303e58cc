package upstream

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Secrets reads the secrets of namespaces.
type Secrets interface {
	// Secret returns a decrypted secret, or false if there is none. The error never contains the value.
	Secret(ctx context.Context, namespace, name string) (value string, ok bool, err error)
	// Applied returns a number that has changed by the time a change of a secret is acknowledged.
	Applied(ctx context.Context) (uint64, error)
}

// Credentials are the current values of a service's `credential` and `clientCertificate`. Nil means none.
type Credentials struct {
	header      string
	value       []string
	certificate *tls.Certificate
	pem         string // the text that certificate was parsed from
	index       uint64 // the store's index before the secrets were read
}

// withCredential returns r with the credential. It does not modify r, whose header may be logged. A response to TRACE
// would show the credential to the client, so that method gets none.
func (c *Credentials) withCredential(r *http.Request) *http.Request {
	if c == nil || c.value == nil || r.Method == http.MethodTrace {
		return r
	}

	out := *r
	out.Header = make(http.Header, len(r.Header)+1)
	maps.Copy(out.Header, r.Header)
	out.Header[c.header] = c.value
	return &out
}

// transportKey returns the key of t's connections, with the client certificate.
func (c *Credentials) transportKey(t *Target) TransportKey {
	key := t.Transport
	if c != nil && key.TLS {
		key.Certificate = c.certificate
	}
	return key
}

// serviceAuth reads the credentials of one service.
type serviceAuth struct {
	res        *resource.Service
	credential resource.Credential
	pools      *Pools           // nil until the service is bound
	overlay    *overlay.Overlay // the changes of its candidate (a rehearsal or canary), or nil
	lastRead   atomic.Pointer[Credentials]
}

// newServiceAuth returns nil for a service without credentials.
func newServiceAuth(res *resource.Service) *serviceAuth {
	if res.Credential == nil && res.ClientCertificate == "" {
		return nil
	}
	return &serviceAuth{res: res, credential: resource.CredentialOf(res)}
}

// currentCredentials returns the service's credentials, or nil if it has none. It reads the secrets again only if the
// store has changed since the last call.
func (a *serviceAuth) currentCredentials(ctx context.Context) (*Credentials, error) {
	if a == nil {
		return nil, nil
	}
	if a.pools == nil || a.pools.Secrets == nil {
		return nil, errors.New("secrets are not available here")
	}

	// Ask the store for its index rather than the routing table, which may not have caught up yet when a change of a
	// secret is acknowledged.
	index, err := a.pools.Secrets.Applied(ctx)
	if err != nil {
		return nil, err
	}

	previous := a.lastRead.Load()
	if previous != nil && previous.index == index {
		return previous, nil
	}

	// A candidate's service reads secrets through a view of the candidate's changes. Any other service reads the stored
	// ones, with a nil view. In both cases, the request's own view in ctx is replaced, because all requests share the
	// result.
	var view *overlay.View
	if a.overlay != nil {
		view = a.overlay.View(overlay.InCanary)
	}
	current := &Credentials{index: index}
	ctx = view.AttachTo(ctx)
	if err := errors.Join(a.readCredential(ctx, current), a.readCertificate(ctx, current, previous)); err != nil {
		return nil, err
	}

	a.lastRead.Store(current)
	return current, nil
}

// readCredential sets the header and value of c, if the service has a credential.
func (a *serviceAuth) readCredential(ctx context.Context, c *Credentials) error {
	if a.credential.Secret == "" {
		return nil
	}
	return a.readSecret(ctx, "credential.secret", a.credential.Secret, func(secret string) error {
		value, err := a.credential.HeaderValue(secret)
		c.header = a.credential.HeaderName()
		c.value = []string{value}
		return err
	})
}

// readCertificate sets the client certificate of c. If the secret is unchanged, it reuses the certificate of last, so
// that the connections made with it stay in use.
func (a *serviceAuth) readCertificate(ctx context.Context, c, last *Credentials) error {
	if a.res.ClientCertificate == "" {
		return nil
	}
	return a.readSecret(ctx, "clientCertificate", a.res.ClientCertificate, func(secret string) (err error) {
		c.pem = secret
		if last != nil && last.pem == secret {
			c.certificate = last.certificate
			return nil
		}
		c.certificate, err = resource.ParseClientCertificate(secret)
		return err
	})
}

// readSecret passes the value of a secret to parse. field is the service's field that names the secret, for errors.
func (a *serviceAuth) readSecret(ctx context.Context, field, name string, parse func(string) error) error {
	secret, ok, err := a.pools.Secrets.Secret(ctx, a.res.Namespace, name)
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", field, err)
	case !ok:
		return fmt.Errorf("%s: secret %s does not exist", field, name)
	}

	if err := parse(secret); err != nil {
		return fmt.Errorf("%s: the secret %s %w", field, name, err)
	}
	return nil
}

// SecretsProblem says what is wrong with the credentials, or returns "".
func (s *Service) SecretsProblem(ctx context.Context) string {
	c, err := s.auth.currentCredentials(ctx)
	if err != nil {
		return err.Error() + "; requests get 503"
	}

	if c != nil && c.certificate != nil {
		if problem := resource.CertificateDateProblem(c.certificate, time.Now()); problem != "" {
			return "clientCertificate: the secret " + s.Resource.ClientCertificate + " " + problem
		}
	}
	return ""
}

// ClientCertificateChain returns the service's client certificate, followed by its CAs. It is nil if there is none, or
// if the secrets are unusable, which [Service.SecretsProblem] reports.
func (s *Service) ClientCertificateChain(ctx context.Context) []*x509.Certificate {
	if s.Resource.ClientCertificate == "" {
		return nil
	}

	c, err := s.auth.currentCredentials(ctx)
	if err != nil {
		return nil
	}

	var chain []*x509.Certificate
	for _, der := range c.certificate.Certificate {
		if cert, err := x509.ParseCertificate(der); err == nil { // upstreams may accept a CA that Go cannot parse
			chain = append(chain, cert)
		}
	}
	return chain
}

// AssignToCandidate assigns the service to a candidate, a change under test, so that it has its own health and reads
// the candidate's secrets.
func (s *Service) AssignToCandidate(id string, overlay *overlay.Overlay) {
	s.canaryID = id
	if s.auth != nil {
		s.auth.overlay = overlay
	}
}
