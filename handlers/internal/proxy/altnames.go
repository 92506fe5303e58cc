package proxy

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
)

// requireAltName makes config accept only certificates with one of names, in place of the server name.
func requireAltName(config *tls.Config, names []string) {
	// crypto/tls cannot skip only the check of the name, so VerifyConnection replaces its whole verification. Unlike
	// VerifyPeerCertificate, that callback also runs for resumed sessions.
	config.InsecureSkipVerify = true //nolint:gosec // VerifyConnection verifies the chain
	config.VerifyConnection = func(state tls.ConnectionState) error {
		if err := verifyAltName(state.PeerCertificates, config.RootCAs, names); err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: state.PeerCertificates, Err: err}
		}
		return nil
	}
}

// verifyAltName verifies a server's certificate chain, which is never empty, and checks that its leaf is valid for one
// of names. These are host names, or URIs. If roots is nil, it uses those of the system.
func verifyAltName(chain []*x509.Certificate, roots *x509.CertPool, names []string) error {
	leaf := chain[0]
	options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
	for _, cert := range chain[1:] {
		options.Intermediates.AddCert(cert)
	}
	if _, err := leaf.Verify(options); err != nil {
		return err
	}

	var uris []string
	for _, u := range leaf.URIs {
		uris = append(uris, u.String())
	}

	for _, name := range names {
		isURI := strings.Contains(name, ":")
		if (isURI && slices.Contains(uris, name)) || (!isURI && leaf.VerifyHostname(name) == nil) {
			return nil
		}
	}
	return fmt.Errorf("certificate is valid for %q, but subjectAltNames are %q", append(uris, leaf.DNSNames...), names)
}
