package peer

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"maps"
	"os"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/lib/text/pemfile"
)

// filesCheckInterval is the minimum interval between checks for changed PKI files.
const filesCheckInterval = time.Second

// Files are the PEM files of a custom PKI. Changed files are reloaded at the next handshake. Any certificate that the
// CA signs for server and client authentication grants membership, so either dedicate the CA to the cluster or set
// VerifyName.
//
// A certificate with the URI "dgate://<cluster>/node/<server id>" determines the peer's server ID. Without such a URI,
// the ID is taken from the request header [ServerIDHeader].
type Files struct {
	// CA is the file with the certificates of the CAs that sign member certificates.
	CA string
	// Cert is the file with this node's certificate, followed by any intermediates. Key is the file with its private
	// key.
	Cert, Key string
	// VerifyName is a DNS name or URI that every member's certificate must match. By default, any name is accepted.
	VerifyName string
}

// files tracks the loaded PKI files, so that changes to them can be detected.
type files struct {
	paths   Files
	stamps  [3]fileStamp
	checked time.Time
}

// fileStamp detects changes to a file.
type fileStamp struct {
	modified time.Time
	size     int64
}

// UseFiles trusts the members that have a certificate from a custom PKI. Errors name the file at fault. Switching from
// secrets to files interrupts a running cluster, because nodes that have switched cannot communicate with those that
// have not.
func (c *Credentials) UseFiles(f Files) error {
	if err := c.checkClusterNameAndServerID(); err != nil {
		return err
	}

	now := c.now()
	stamps := f.stamps()
	newTrust, leaf, err := f.load(c.cluster, now)
	if err != nil {
		return err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	// If the set of trusted peers changes, close the connections of those that are no longer trusted.
	if c.trust == nil || c.trust.requiredName != newTrust.requiredName || !maps.Equal(c.trust.roots, newTrust.roots) {
		defer c.dropUntrustedPeers(newTrust) // runs after the assignments below, while c.mu is still held
	}

	c.trust = newTrust
	c.leaf = leaf
	c.issuedAt = now
	c.signer = nil // with files, this node signs no certificates
	c.reloadErr = nil
	c.files = &files{paths: f, stamps: stamps, checked: now}
	return nil
}

// reloadFiles reloads the CA, certificate and key files if they have changed, or if the last reload has failed. It
// checks at most once per filesCheckInterval. If the new files are invalid, it logs the error and keeps the previous
// credentials. The caller holds c.mu.
func (c *Credentials) reloadFiles(now time.Time) {
	since := now.Sub(c.files.checked)
	if since >= 0 && since < filesCheckInterval { // negative if the clock was set back
		return
	}

	c.files.checked = now
	stamps := c.files.paths.stamps()
	if stamps == c.files.stamps && c.reloadErr == nil {
		return
	}

	newTrust, leaf, err := c.files.paths.load(c.cluster, now)
	if err != nil {
		c.recordReloadError(err)
		return
	}
	c.reloadErr = nil

	rootsChanged := !maps.Equal(c.trust.roots, newTrust.roots)
	c.trust = newTrust
	c.leaf = leaf
	c.files.stamps = stamps
	if rootsChanged {
		c.dropUntrustedPeers(newTrust)
	}
}

// recordReloadError sets c.reloadErr, and logs err unless the last reload has failed with the same message. The caller
// holds c.mu.
func (c *Credentials) recordReloadError(err error) {
	if c.reloadErr == nil || c.reloadErr.Error() != err.Error() {
		for port := range c.ports {
			port.startGoroutine(func() {
				port.logRejection(nil, &refusal{
					reason: reasonFiles,
					text:   "failed to reload changed certificates; keeping the previous ones",
					err:    err,
				})
			})
		}
	}
	c.reloadErr = err
}

// stamps returns the stamps of the CA, certificate and key files. That of an unreadable file is zero.
func (f Files) stamps() (stamps [3]fileStamp) {
	for i, path := range [...]string{f.CA, f.Cert, f.Key} {
		if info, err := os.Stat(path); err == nil {
			stamps[i] = fileStamp{modified: info.ModTime(), size: info.Size()}
		}
	}
	return stamps
}

// Read reads the certificates of the authorities, and the certificate and key of this node. An error names the file at
// fault.
func (f Files) Read() (authorities []*x509.Certificate, own tls.Certificate, err error) {
	if authorities, err = f.readAuthorities(); err != nil {
		return nil, tls.Certificate{}, err
	}
	if own, err = f.readKeyPair(); err != nil {
		return nil, tls.Certificate{}, err
	}
	return authorities, own, nil
}

// readAuthorities returns the certificates in f.CA, of which there must be at least one.
func (f Files) readAuthorities() ([]*x509.Certificate, error) {
	blocks, err := readPEM(f.CA)
	if err != nil {
		return nil, fmt.Errorf("cluster CA: %w", err)
	}

	var authorities []*x509.Certificate
	for i, block := range blocks {
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("cluster CA: %s: block %d: %w", f.CA, i+1, err)
		}
		authorities = append(authorities, cert)
	}
	if len(authorities) == 0 {
		return nil, fmt.Errorf("cluster CA: %s contains no PEM certificate", f.CA)
	}
	return authorities, nil
}

// readKeyPair returns this node's certificate chain with its private key.
func (f Files) readKeyPair() (tls.Certificate, error) {
	certs, err := readPEM(f.Cert)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("certificate of this node: %w", err)
	}
	keys, err := readPEM(f.Key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("key of this node: %w", err)
	}
	key, err := pemfile.PrivateKey(keys)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("key of this node: %s %w", f.Key, err)
	}

	var chain []byte
	for _, block := range certs {
		chain = append(chain, pem.EncodeToMemory(block)...)
	}
	pair, err := tls.X509KeyPair(chain, pem.EncodeToMemory(key))
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("certificate %s and key %s: %w", f.Cert, f.Key, err)
	}
	return pair, nil
}

// readPEM returns the PEM blocks of a file.
func readPEM(path string) ([]*pem.Block, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}

	data, err = text.DecodeToUTF8(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	blocks, err := pemfile.Decode(string(data))
	if err != nil {
		return nil, fmt.Errorf("%s %w", path, err)
	}
	return blocks, nil
}

// load reads the files, and returns the rules for trusting peers and this node's own certificate. It checks that peers
// with the same CA would accept that certificate.
func (f Files) load(cluster string, now time.Time) (*trust, *tls.Certificate, error) {
	authorities, pair, err := f.Read()
	if err != nil {
		return nil, nil, err
	}

	newTrust := &trust{
		cluster:      cluster,
		rootPool:     x509.NewCertPool(),
		customPKI:    true,
		requiredName: f.VerifyName,
		roots:        map[string]bool{},
	}
	for _, root := range authorities {
		newTrust.rootPool.AddCert(root)
		newTrust.roots[string(root.Raw)] = true
	}

	// Verify our own certificate as peers will.
	state := tls.ConnectionState{NegotiatedProtocol: RPCProtocol}
	for _, der := range pair.Certificate {
		parsed, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, nil, fmt.Errorf("certificate %s: %w", f.Cert, err)
		}
		state.PeerCertificates = append(state.PeerCertificates, parsed)
	}

	for _, usage := range [...]x509.ExtKeyUsage{usageServerAuth, usageClientAuth} {
		if _, err := newTrust.authenticatePeer(state, usage, now); err != nil {
			return nil, nil, fmt.Errorf(
				"certificate %s, with the CA %s: other nodes would reject it: %w", f.Cert, f.CA, err,
			)
		}
	}

	own := state.PeerCertificates
	chains, err := newTrust.verifyChain(own[0], own[1:], usageServerAuth, now)
	if err != nil {
		return nil, nil, fmt.Errorf("certificate %s: %w", f.Cert, err)
	}
	newTrust.ownChain = longestLasting(chains)
	return newTrust, &pair, nil
}
