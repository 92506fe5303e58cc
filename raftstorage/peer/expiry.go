package peer

import (
	"crypto/x509"
	"slices"
)

// CertificateChain returns the chain from this node's certificate to its CA, as the next handshake would use it. It is
// nil unless the credentials come from [Files], because other certificates renew themselves.
func (p *Port) CertificateChain() []*x509.Certificate {
	c := p.credentials
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.files == nil {
		return nil
	}

	c.reloadFiles(c.now()) // a stable cluster may have had no handshake since the files were renewed
	return slices.Clone(c.trust.ownChain)
}

// longestLasting returns the chain that stays valid for longest. There are several while a CA is being replaced.
func longestLasting(chains [][]*x509.Certificate) []*x509.Certificate {
	byExpiry := func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }
	return slices.MaxFunc(chains, func(a, b []*x509.Certificate) int {
		// All chains share the leaf, which would often make them tie. Only their CAs differ.
		if len(a) > 1 && len(b) > 1 {
			a, b = a[1:], b[1:]
		}
		return byExpiry(slices.MinFunc(a, byExpiry), slices.MinFunc(b, byExpiry))
	})
}
