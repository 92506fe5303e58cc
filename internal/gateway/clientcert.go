package gateway

import (
	"errors"
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/auth/clientcert"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// ErrClientRefused is wrapped by the error of a match that fails because of a domain's clientCA. Nothing may serve such
// a request: no step, candidate or later handler. The status is 421 if a new handshake could help, and otherwise 403.
var ErrClientRefused = errors.New("refused because of clientCA")

// admitClient applies the settings for client certificates to a request, and sets m.Client. It does not rely on the
// handshake, which may have been for another name, or before a change.
func (m *Match) admitClient(all *router.Domains, r *http.Request) error {
	if len(all.NamespacesWithClientCA) == 0 {
		return nil
	}

	domains := all.OnPort(m.port)
	domain := domains.Find(resource.CanonicalHost(r.Host))

	// A site with a fixed namespace, or the fallback namespace, would otherwise lead around the domain.
	isOwnDomain := domain != nil && domain.Resource.Namespace == m.Namespace()
	if !isOwnDomain && all.NamespacesWithClientCA[m.Namespace()] {
		return httpmsg.Errorf(
			http.StatusForbidden, "%w: namespace %s serves only the hosts of its domains",
			ErrClientRefused, m.Namespace(),
		)
	}

	if r.TLS == nil {
		if _, err := domain.Verifier().Admit(nil, nil); err != nil {
			return httpmsg.Errorf(http.StatusForbidden, "%w: %w, so use HTTPS", ErrClientRefused, err)
		}
		return nil
	}

	client, err := verifyConnection(domains, domain.Verifier(), all.RevocationsFor(domain), r)
	if err != nil {
		return httpmsg.Errorf(http.StatusMisdirectedRequest, "%w: %w", ErrClientRefused, err)
	}
	m.Client = client
	m.ClientDomain = domain
	return nil
}

// verifyConnection judges the TLS connection of a request with the verifier of its host, which may be nil.
func verifyConnection(
	domains *router.Domains,
	verifier *clientcert.Verifier,
	revoked *clientcert.Revocations,
	r *http.Request,
) (*clientcert.Client, error) {
	chain := r.TLS.PeerCertificates
	if len(chain) == 0 {
		if verifier == nil {
			return nil, nil
		}
		if assumed := clientcert.Assumed(r.Context()); assumed != nil {
			return assumed, nil
		}
	}

	client, err := verifier.Admit(chain, revoked)
	if client != nil || err != nil {
		return client, err
	}

	// Browsers use one connection for several hosts. With its own, the client might have presented another certificate.
	serverName := resource.CanonicalHost(r.TLS.ServerName)
	if serverName != "" && !verifier.Equal(domains.Find(serverName).Verifier()) {
		return nil, errors.New("the connection is for a host with other settings")
	}
	return nil, nil
}
