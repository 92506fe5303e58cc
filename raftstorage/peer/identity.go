package peer

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"
)

// Identity is a peer's identity according to its certificate. It does not protect members from each other, because any
// node that knows the secret can issue a certificate with any ID.
type Identity struct {
	// Cluster is the peer's cluster name, which always equals this node's.
	Cluster string
	// ServerID is the peer's server ID. If a certificate from a custom PKI contains no ID, it is taken from the request
	// header [ServerIDHeader].
	ServerID string
}

// ServerIDHeader is the request header that carries the sender's server ID. It is used only if the sender's certificate
// contains no server ID.
const ServerIDHeader = "X-DGate-Server-ID"

type identityKey struct{}

// From returns the identity of the peer that sent an RPC, given the request's context. For any other context, it
// returns the zero value.
func From(ctx context.Context) Identity {
	id, _ := ctx.Value(identityKey{}).(Identity)
	return id
}

// trust is an immutable set of rules for accepting certificates.
type trust struct {
	cluster      string
	rootPool     *x509.CertPool
	roots        map[string]bool // the DER encodings of the CA certificates in rootPool
	customPKI    bool            // true for a custom PKI, whose certificates need not contain the cluster name
	requiredName string          // custom PKI only: the DNS name or URI that certificates must have

	// ownChain leads from this node's certificate to a root. It is set only for a custom PKI.
	ownChain []*x509.Certificate
}

// The key usages required of the server and client sides of a connection.
const (
	usageServerAuth = x509.ExtKeyUsageServerAuth
	usageClientAuth = x509.ExtKeyUsageClientAuth
)

// verifiedPeer is an authenticated peer.
type verifiedPeer struct {
	Identity
	roots []string // the root certificates of the peer's verified chains
	leaf  *x509.Certificate
}

// stillTrusts reports whether t trusts the already authenticated peer v: one of v's root CAs must be in t.roots, and
// v's certificate must match t.requiredName, if set.
func (t *trust) stillTrusts(v verifiedPeer) bool {
	return slices.ContainsFunc(v.roots, func(root string) bool { return t.roots[root] }) && t.checkName(v.leaf) == nil
}

// authenticatePeer authenticates the peer of a handshake. usage is usageServerAuth if this node dialed the peer, and
// otherwise usageClientAuth.
func (t *trust) authenticatePeer(
	state tls.ConnectionState, usage x509.ExtKeyUsage, now time.Time,
) (verifiedPeer, error) {
	if state.NegotiatedProtocol != RaftProtocol && state.NegotiatedProtocol != RPCProtocol {
		return verifiedPeer{}, &refusal{
			reason: reasonProtocol, text: "it speaks none of the protocols " + RaftProtocol + " and " + RPCProtocol,
		}
	}
	if len(state.PeerCertificates) == 0 {
		return verifiedPeer{}, &refusal{reason: reasonCertificate, text: "it has no certificate"}
	}

	leaf := state.PeerCertificates[0]
	chains, err := t.verifyChain(leaf, state.PeerCertificates[1:], usage, now)
	if err != nil {
		return verifiedPeer{}, t.explainVerifyError(leaf, err, now)
	}
	if !allowsServerAndClient(leaf) {
		return verifiedPeer{}, &refusal{
			reason: reasonCertificate,
			text:   "its certificate must be for server authentication and client authentication",
		}
	}

	cluster, serverID := identityIn(leaf)
	if err := t.checkIdentity(leaf, cluster, serverID); err != nil {
		return verifiedPeer{}, err
	}
	return verifiedPeer{
		Cluster: t.cluster, ServerID: serverID, roots: chainRoots(chains), leaf: leaf,
	}, nil
}

// verifyChain verifies leaf against t's roots. If leaf has expired and has another fault too, such as an unknown CA, it
// returns the error for that fault.
func (t *trust) verifyChain(
	leaf *x509.Certificate, intermediates []*x509.Certificate, usage x509.ExtKeyUsage, now time.Time,
) ([][]*x509.Certificate, error) {
	options := x509.VerifyOptions{
		Roots:         t.rootPool,
		Intermediates: x509.NewCertPool(),
		CurrentTime:   now,
		KeyUsages:     []x509.ExtKeyUsage{usage},
	}
	for _, cert := range intermediates {
		options.Intermediates.AddCert(cert)
	}

	chains, err := leaf.Verify(options)
	if isExpired(err) {
		// Verify checks expiry first, so verify again at a time when the certificate was valid.
		options.CurrentTime = leaf.NotAfter
		if _, retryErr := leaf.Verify(options); retryErr != nil {
			return nil, retryErr
		}
	}
	return chains, err
}

// checkIdentity checks the names in a verified certificate. cluster and serverID are the results of identityIn.
func (t *trust) checkIdentity(leaf *x509.Certificate, cluster, serverID string) error {
	if !t.customPKI {
		// A certificate that is derived from the secret must name both the cluster and the server.
		if cluster != t.cluster || serverID == "" {
			return t.otherClusterError(cluster)
		}
		return nil
	}

	if err := t.checkName(leaf); err != nil {
		return err
	}
	// A certificate of a custom PKI need not name a cluster, but must not name another one.
	if cluster != "" && cluster != t.cluster {
		return t.otherClusterError(cluster)
	}
	return nil
}

// chainRoots returns the DER encoding of each chain's root certificate.
func chainRoots(chains [][]*x509.Certificate) []string {
	var roots []string
	for _, chain := range chains {
		roots = append(roots, string(chain[len(chain)-1].Raw))
	}
	return roots
}

// allowsServerAndClient reports whether cert allows both server and client authentication. Every node needs both.
func allowsServerAndClient(cert *x509.Certificate) bool {
	has := func(usage x509.ExtKeyUsage) bool {
		return slices.Contains(cert.ExtKeyUsage, usage) || slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageAny)
	}
	unrestricted := len(cert.ExtKeyUsage) == 0 && len(cert.UnknownExtKeyUsage) == 0
	return unrestricted || (has(usageServerAuth) && has(usageClientAuth))
}

// checkName checks a custom PKI's certificate against t.requiredName, if that is set.
func (t *trust) checkName(leaf *x509.Certificate) error {
	if t.requiredName == "" || hasName(leaf, t.requiredName) {
		return nil
	}
	return &refusal{
		reason: reasonCertificate,
		text:   fmt.Sprintf("its certificate is not for the name %q that peers must have", t.requiredName),
	}
}

// hasName reports whether cert is for name, which is a URI or a DNS name.
func hasName(cert *x509.Certificate, name string) bool {
	if strings.Contains(name, "://") {
		return slices.ContainsFunc(cert.URIs, func(uri *url.URL) bool { return uri.String() == name })
	}
	return cert.VerifyHostname(name) == nil
}

// identityIn reads the cluster and the server id from a certificate. Until the certificate is verified, use the results
// only in error messages.
func identityIn(cert *x509.Certificate) (cluster, serverID string) {
	for _, uri := range cert.URIs {
		if id, ok := strings.CutPrefix(uri.Path, "/node/"); ok && id != "" && uri.Scheme == "dgate" {
			return uri.Host, id
		}
	}
	return "", ""
}

func isExpired(err error) bool {
	invalid, ok := errors.AsType[x509.CertificateInvalidError](err)
	return ok && invalid.Reason == x509.Expired
}

// explainVerifyError converts a certificate verification error into a message that points to the likely
// misconfiguration.
func (t *trust) explainVerifyError(leaf *x509.Certificate, err error, now time.Time) error {
	if isExpired(err) {
		text := "its certificate expired"
		if now.Before(leaf.NotBefore) {
			text = "its certificate is valid only in " + leaf.NotBefore.Sub(now).Round(time.Minute).String()
		} else if now.After(leaf.NotAfter) {
			text += " " + now.Sub(leaf.NotAfter).Round(time.Minute).String() + " ago"
		}
		if !t.customPKI {
			text += ": the clocks differ by days; set the time on both machines (NTP)"
		}
		return &refusal{reason: reasonClock, text: text, err: err}
	}

	if t.customPKI {
		return &refusal{reason: reasonCertificate, text: "its certificate is not accepted: " + err.Error(), err: err}
	}

	cluster, _ := identityIn(leaf)
	if cluster == "" {
		return &refusal{reason: reasonCertificate, text: "its certificate is not that of a DGate node", err: err}
	}
	if cluster != t.cluster {
		return t.otherClusterError(cluster)
	}
	return &refusal{
		reason: reasonSecret,
		text:   "it does not have the same cluster secret (option secret of the cluster block)",
		err:    err,
	}
}

func (t *trust) otherClusterError(cluster string) error {
	return &refusal{reason: reasonCluster, text: fmt.Sprintf(
		"it belongs to the cluster %.80q, this node to %q (option name of the cluster block)", cluster, t.cluster)}
}
