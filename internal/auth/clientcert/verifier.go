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

// Verifier applies clientCA and clientAuth of one version of a domain. A nil Verifier admits all clients, and verifies
// none.
type Verifier struct {
	mode    string
	bundle  unique.Handle[string]
	roots   func() *x509.CertPool
	results sync.Map // a *result for each connectionKey
}

// connectionKey identifies a connection by the address of its chain, which crypto/tls gives to the handshake and to all
// requests. That is much cheaper than a hash of the chain, and lets a result be dropped with its connection.
type connectionKey = weak.Pointer[*x509.Certificate]

type result struct {
	client  *Client // nil with an error
	err     error
	expires time.Time
}

// NewVerifier returns the verifier of a domain, or nil if it has no clientCA.
func NewVerifier(d *resource.Domain) *Verifier {
	if d.ClientCA == "" {
		return nil
	}

	bundle := unique.Make(d.ClientCA)
	roots := sync.OnceValue(func() *x509.CertPool {
		// An unreadable bundle leaves the pool empty. A nil pool would stand for the system's roots.
		pool := x509.NewCertPool()
		pool.AppendCertsFromPEM([]byte(bundle.Value()))
		return pool
	})
	return &Verifier{mode: d.ClientAuthMode(), bundle: bundle, roots: roots}
}

// Equal reports whether two verifiers have the same settings.
func (v *Verifier) Equal(other *Verifier) bool {
	if v == nil || other == nil {
		return v == other
	}
	return v.mode == other.mode && v.bundle == other.bundle
}

// Admit returns an error if the domain refuses a connection whose PeerCertificates are chain. The client is nil unless
// the chain is valid now.
func (v *Verifier) Admit(chain []*x509.Certificate) (*Client, error) {
	if v == nil {
		return nil, nil
	}
	if len(chain) == 0 {
		if v.mode == resource.ClientAuthOptional || v.mode == resource.ClientAuthInsecure {
			return nil, nil
		}
		return nil, errNoCertificate
	}

	res := v.cachedResult(chain)
	if v.mode == resource.ClientAuthInsecure {
		return res.client, nil
	}
	return res.client, res.err
}

// cachedResult verifies a connection's chain, unless an earlier result still holds.
func (v *Verifier) cachedResult(chain []*x509.Certificate) *result {
	key := weak.Make(&chain[0])
	if cached, ok := v.results.Load(key); ok && time.Now().Before(cached.(*result).expires) {
		return cached.(*result)
	}

	res := v.verify(chain)
	if _, replaced := v.results.Swap(key, res); !replaced {
		runtime.AddCleanup(&chain[0], func(key connectionKey) { v.results.Delete(key) }, key)
	}
	return res
}

func (v *Verifier) verify(chain []*x509.Certificate) *result {
	intermediates := x509.NewCertPool()
	for _, cert := range chain[1:] {
		intermediates.AddCert(cert)
	}

	paths, err := chain[0].Verify(x509.VerifyOptions{
		Roots:         v.roots(),
		Intermediates: intermediates,
		KeyUsages:     []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	if err != nil {
		return &result{
			err:     fmt.Errorf("the client certificate is not valid: %w", err),
			expires: time.Now().Add(failureLifetime),
		}
	}

	firstToExpire := slices.MinFunc(
		paths[0],
		func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) },
	)
	return &result{client: Describe(chain[0]), expires: firstToExpire.NotAfter}
}
