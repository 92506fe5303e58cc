package clientcert

import (
	"crypto/x509"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"
	"unique"
	"weak"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// failureLifetime is how long a failed verification is remembered. A certificate may not be valid yet.
const failureLifetime = time.Minute

var errNoCertificate = errors.New("a client certificate is required")

// Verifier applies clientCA, clientCRL and clientAuth of one version of a domain. A nil Verifier admits all clients,
// and verifies none.
type Verifier struct {
	domain  resource.Key
	mode    string
	bundle  unique.Handle[string]
	lists   unique.Handle[string]
	trust   func() *trust
	results sync.Map // a *result for each connectionKey
}

// connectionKey identifies a connection by the address of its chain, which crypto/tls gives to the handshake and to all
// requests. That is much cheaper than a hash of the chain, and lets a result be dropped with its connection.
type connectionKey = weak.Pointer[*x509.Certificate]

type result struct {
	client  *Client // nil with an error
	err     error
	expires time.Time
	revoked *Revocations // those that were applied
}

// NewVerifier returns the verifier of a domain, or nil if it has no clientCA.
func NewVerifier(d *resource.Domain) *Verifier {
	if d.ClientCA == "" {
		return nil
	}

	return &Verifier{
		domain: d.Key(),
		mode:   d.ClientAuthMode(),
		bundle: unique.Make(d.ClientCA),
		lists:  unique.Make(d.ClientCRL),
		trust:  sync.OnceValue(func() *trust { return parseTrust(d) }),
	}
}

// Equal reports whether two verifiers have the same settings.
func (v *Verifier) Equal(other *Verifier) bool {
	if v == nil || other == nil {
		return v == other
	}
	return v.mode == other.mode && v.bundle == other.bundle && v.lists == other.lists
}

// RequiresCertificate reports whether clients without a certificate are refused.
func (v *Verifier) RequiresCertificate() bool {
	return v != nil && v.mode != resource.ClientAuthOptional && v.mode != resource.ClientAuthInsecure
}

// Admit returns an error if the domain refuses a connection whose PeerCertificates are chain. The client is nil unless
// the chain is valid now. revoked must include the domain's own lists.
func (v *Verifier) Admit(chain []*x509.Certificate, revoked *Revocations) (*Client, error) {
	if v == nil {
		return nil, nil
	}
	if len(chain) == 0 {
		if !v.RequiresCertificate() {
			return nil, nil
		}
		return nil, newRefusedError(v.domain, nil, errNoCertificate)
	}

	res := v.cachedResult(chain, revoked)
	if v.mode == resource.ClientAuthInsecure {
		return res.client, nil
	}
	return res.client, res.err
}

// Recheck returns an error if the domain has stopped trusting a chain that was valid at the time admitted. It ignores
// that a certificate has expired since, which would cut every stream of clients with short-lived ones.
func (v *Verifier) Recheck(chain []*x509.Certificate, revoked *Revocations, admitted time.Time) error {
	if v == nil {
		return errors.New("the host has no clientCA")
	}
	if v.cachedResult(chain, revoked).err == nil {
		return nil
	}

	_, err := v.validPath(chain, revoked, admitted)
	return err
}

// cachedResult verifies a connection's chain, unless an earlier result still holds.
func (v *Verifier) cachedResult(chain []*x509.Certificate, revoked *Revocations) *result {
	key := weak.Make(&chain[0])
	if cached, ok := v.results.Load(key); ok {
		if res := cached.(*result); res.revoked == revoked && time.Now().Before(res.expires) {
			return res
		}
	}

	res := v.verify(chain, revoked)
	res.revoked = revoked
	if _, replaced := v.results.Swap(key, res); !replaced {
		runtime.AddCleanup(&chain[0], func(key connectionKey) { v.results.Delete(key) }, key)
	}
	return res
}

func (v *Verifier) verify(chain []*x509.Certificate, revoked *Revocations) *result {
	path, err := v.validPath(chain, revoked, time.Now())
	if err != nil {
		return &result{
			err:     newRefusedError(v.domain, chain[0], fmt.Errorf("the client certificate is not valid: %w", err)),
			expires: time.Now().Add(failureLifetime),
		}
	}

	firstToExpire := slices.MinFunc(path, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	return &result{client: Describe(chain[0]), expires: firstToExpire.NotAfter}
}

// validPath returns a path from the first certificate of a chain to a trusted CA.
func (v *Verifier) validPath(
	chain []*x509.Certificate, revoked *Revocations, at time.Time,
) ([]*x509.Certificate, error) {
	t := v.trust()
	if t.err != nil {
		return nil, t.err
	}

	intermediates := x509.NewCertPool()
	for _, cert := range chain[1:] {
		intermediates.AddCert(cert)
	}

	paths, err := chain[0].Verify(x509.VerifyOptions{
		Roots:         t.roots,
		Intermediates: intermediates,
		CurrentTime:   at,
		KeyUsages:     []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	if err != nil {
		return nil, err
	}

	if err := revoked.check(v, paths); err != nil {
		return nil, err
	}
	return paths[0], nil
}
