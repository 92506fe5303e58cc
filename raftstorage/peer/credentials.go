package peer

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"
)

// The protocols of the port, as they are negotiated by ALPN.
const (
	RaftProtocol = "dgate-raft/1"
	RPCProtocol  = "dgate-rpc/1"
)

// Credentials hold a node's certificate and the CAs that it trusts. They may change while in use: the next handshake
// sees the change, and existing connections stay open unless the peer's certificate is no longer accepted. A cluster
// uses either secrets or files; the last call to UseSecrets or UseFiles wins.
type Credentials struct {
	cluster, serverID string
	now               func() time.Time

	mu        sync.Mutex
	trust     *trust // nil until UseSecrets or UseFiles
	leaf      *tls.Certificate
	issuedAt  time.Time  // when signer issued leaf; unused if the credentials come from files
	signer    *authority // nil if the credentials come from files
	files     *files     // nil if the credentials come from secrets
	reloadErr error
	ports     map[*Port]bool // the ports that use these credentials
}

// NewCredentials returns credentials for a server of a cluster. Every handshake fails until UseSecrets or UseFiles is
// called.
func NewCredentials(cluster, serverID string) *Credentials {
	return &Credentials{cluster: cluster, serverID: serverID, now: wallClock}
}

// wallClock returns the time without its monotonic reading. Certificates are valid by the wall clock, so comparisons
// must see a step of it, as when NTP corrects it after the start.
func wallClock() time.Time { return time.Now().Round(0) }

// UseSecrets trusts the members that know any of the secrets. This node's certificate is signed by the CA derived from
// the current secret.
//
// To rotate the secret of a running cluster, reload all nodes three times. First add the new secret to previous, then
// swap the old and new secrets, and finally remove the old secret. The last step also closes the connections of peers
// that know only the old secret.
func (c *Credentials) UseSecrets(current *Secret, previous ...*Secret) error {
	if err := c.checkClusterNameAndServerID(); err != nil {
		return err
	}
	if current == nil {
		return errors.New("the cluster has no secret (option secret of the cluster block)")
	}

	newTrust, signer, err := trustOfSecrets(c.cluster, current, previous)
	if err != nil {
		return fmt.Errorf("cluster secret: %w", err)
	}

	issuedAt := c.now()
	leaf, err := signer.issueLeaf(c.cluster, c.serverID, issuedAt)
	if err != nil {
		return fmt.Errorf("cluster secret: %w", err)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	// Keep the current certificate unless the secret that signs it has changed.
	sameSigner := c.signer != nil && bytes.Equal(c.signer.cert.Raw, signer.cert.Raw)
	if sameSigner {
		leaf = c.leaf
		issuedAt = c.issuedAt
	}
	trustChanged := !sameSigner || !maps.Equal(c.trust.roots, newTrust.roots)

	c.trust = newTrust
	c.leaf = leaf
	c.issuedAt = issuedAt
	c.signer = signer
	c.files = nil
	c.reloadErr = nil
	if trustChanged {
		c.dropUntrustedPeers(newTrust)
	}
	return nil
}

// trustOfSecrets derives a CA from each secret of a cluster. It returns the rules that trust all of them, and the CA of
// the current secret.
func trustOfSecrets(cluster string, current *Secret, previous []*Secret) (*trust, *authority, error) {
	t := &trust{cluster: cluster, rootPool: x509.NewCertPool(), roots: map[string]bool{}}
	var authorities []*authority
	for _, secret := range append([]*Secret{current}, previous...) {
		ca, err := newAuthority(secret, cluster)
		if err != nil {
			return nil, nil, err
		}
		t.rootPool.AddCert(ca.cert)
		t.roots[string(ca.cert.Raw)] = true
		authorities = append(authorities, ca)
	}
	return t, authorities[0], nil
}

// setPortInUse adds p to the ports that are notified when the credentials change, or removes p if inUse is false.
func (c *Credentials) setPortInUse(p *Port, inUse bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ports == nil {
		c.ports = map[*Port]bool{}
	}
	c.ports[p] = inUse
	if !inUse {
		delete(c.ports, p)
	}
}

// stillTrusts reports whether the current credentials still trust the peer v. They may have changed since v's handshake
// began.
func (c *Credentials) stillTrusts(v verifiedPeer) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.trust.stillTrusts(v)
}

// dropUntrustedPeers makes each port disconnect, in the background, the peers that t does not trust. The caller holds
// c.mu.
func (c *Credentials) dropUntrustedPeers(t *trust) {
	for p := range c.ports {
		p.startGoroutine(func() { p.dropUntrustedConns(t) })
	}
}

func (c *Credentials) checkClusterNameAndServerID() error {
	if err := CheckName(c.cluster); err != nil {
		return err
	}
	if c.serverID == "" {
		return errors.New("the server has no id")
	}
	return nil
}

// forHandshake returns the rules for verifying the peer, and this node's certificate, for a new handshake. It first
// reloads changed PKI files, or renews a secret-derived certificate that is due.
func (c *Credentials) forHandshake() (*trust, *tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	now := c.now()
	switch {
	case c.trust == nil:
		return nil, nil, errors.New("the cluster has no secret (option secret of the cluster block)")
	case c.files != nil:
		c.reloadFiles(now)
	case now.Sub(c.issuedAt) > leafRenewAge || now.Before(c.issuedAt.Add(-leafSkew/2)):
		// The certificate is due for renewal, or the clock was set back.
		leaf, err := c.signer.issueLeaf(c.cluster, c.serverID, now)
		if err != nil {
			return nil, nil, fmt.Errorf("certificate of this node: %w", err)
		}
		c.leaf = leaf
		c.issuedAt = now
	}

	return c.trust, c.leaf, nil
}

// tlsConfig returns the TLS configuration for one handshake. peerUsage is the key usage that the peer's certificate
// must allow, and *peer receives the peer's identity. VerifyConnection replaces the standard verification on both
// sides, to extract that identity and to return errors that name the configuration option to check.
func (c *Credentials) tlsConfig(
	peerUsage x509.ExtKeyUsage, protocols []string, peer *verifiedPeer,
) (*tls.Config, error) {
	t, leaf, err := c.forHandshake()
	if err != nil {
		return nil, err
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		NextProtos: protocols,
		Time:       c.now,
		ServerName: dnsName,
		// Disable TLS session resumption, which could admit a peer whose secret is no longer trusted.
		SessionTicketsDisabled: true,
		ClientAuth:             tls.RequireAnyClientCert,
		InsecureSkipVerify:     true, //nolint:gosec // VerifyConnection verifies the peer
		GetCertificate:         func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return leaf, nil },
		GetClientCertificate:   func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return leaf, nil },
		VerifyConnection: func(state tls.ConnectionState) error {
			identity, err := t.authenticatePeer(state, peerUsage, c.now())
			*peer = identity
			return err
		},
	}, nil
}
