package clientcert

import (
	"crypto/x509"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Strangers choose what their certificates say, so these bound what is kept of it.
const (
	// MaxRefusals is how many different refusals are kept for a domain.
	MaxRefusals = 20
	// maxTextSize is the length of the longest name or error, in bytes.
	maxTextSize = 256
)

// The reasons for a refusal. They are the values of a metric's label.
const (
	reasonNoCertificate = "no_certificate"
	reasonUnknownCA     = "unknown_ca"
	reasonExpired       = "expired"
	reasonNotYetValid   = "not_yet_valid"
	reasonCAExpired     = "ca_expired"
	reasonWrongUsage    = "wrong_usage"
	reasonRevoked       = "revoked"
	reasonInvalid       = "invalid"
)

var reasons = []string{
	reasonNoCertificate, reasonUnknownCA, reasonExpired, reasonNotYetValid, reasonCAExpired, reasonWrongUsage,
	reasonRevoked, reasonInvalid,
}

var errRevoked = errors.New("is revoked")

// Refusal describes the refused handshakes with one certificate, or without any.
type Refusal struct {
	// Time is when the latest happened.
	Time time.Time `json:"time"`
	// Reason is no_certificate, unknown_ca, expired, not_yet_valid, ca_expired, wrong_usage, revoked or invalid.
	Reason string `json:"reason"`
	// Subject, Issuer and Serial are what the certificate claims. Anyone can write anything there.
	Subject string `json:"subject,omitempty"`
	Issuer  string `json:"issuer,omitempty"`
	Serial  string `json:"serial,omitempty"`
	// Count is the number of these handshakes.
	Count uint64 `json:"count"`
	// Address is the IP address from which the latest came.
	Address string `json:"address,omitempty"`
	// Node is the name of the node that has refused them, in a cluster.
	Node string `json:"node,omitempty"`
	// Error is the latest error.
	Error string `json:"error"`
}

func (r Refusal) isSameClient(other Refusal) bool {
	isSameCertificate := r.Subject == other.Subject && r.Issuer == other.Issuer && r.Serial == other.Serial
	return isSameCertificate && r.Reason == other.Reason
}

// refusedError is the error of [Verifier.Admit].
type refusedError struct {
	error
	domain  resource.Key
	refusal Refusal    // without Time and Count
	client  clientName // what the certificate claims
}

func (e *refusedError) Unwrap() error { return e.error }

// WithAddress adds a client's remote address to an error that wraps one of [Verifier.Admit], for [Refusals.Record].
func WithAddress(err error, remoteAddr string) error {
	refused, ok := errors.AsType[*refusedError](err)
	if !ok {
		return err
	}

	located := *refused // the original is cached
	located.refusal.Address, _, _ = net.SplitHostPort(remoteAddr)
	return &located
}

// newRefusedError describes why a domain refuses a certificate, which is nil if the client has sent none.
func newRefusedError(domain resource.Key, cert *x509.Certificate, cause error) error {
	refusal := Refusal{Reason: reasonOf(cert, cause), Error: shorten(cause.Error())}
	var client clientName
	if cert != nil {
		client.subject = resource.DistinguishedName(cert.RawSubject)
		client.issuer = NameOf(cert.Issuer, cert.RawIssuer)
		refusal.Subject = shorten(client.subject)
		refusal.Issuer = shorten(resource.DistinguishedName(cert.RawIssuer))
		refusal.Serial = shorten(cert.SerialNumber.Text(16))
	}
	return &refusedError{error: cause, domain: domain, refusal: refusal, client: client}
}

func reasonOf(cert *x509.Certificate, err error) string {
	_, isUnknownCA := errors.AsType[x509.UnknownAuthorityError](err)
	invalid, isInvalid := errors.AsType[x509.CertificateInvalidError](err)
	now := time.Now()

	switch {
	case cert == nil:
		return reasonNoCertificate
	case errors.Is(err, errRevoked):
		return reasonRevoked
	case isUnknownCA:
		return reasonUnknownCA
	case !isInvalid:
		return reasonInvalid
	case invalid.Reason == x509.IncompatibleUsage:
		return reasonWrongUsage
	case invalid.Reason != x509.Expired:
		return reasonInvalid
	case now.Before(invalid.Cert.NotBefore):
		return reasonNotYetValid
	case now.After(cert.NotAfter):
		return reasonExpired
	}
	return reasonCAExpired
}

// shorten makes foreign text one short, printable line, which shares no memory with a longer s.
func shorten(s string) string {
	return text.PrintableLine(text.Truncate(s, maxTextSize))
}

// Refusals records the handshakes that a node has refused. It outlives the versions of a domain. The zero value is
// ready to use.
type Refusals struct {
	mu      sync.Mutex
	domains map[resource.Key]*domainRefusals
}

type domainRefusals struct {
	byReason map[string]uint64
	latest   []Refusal // the newest first
	partners partners
}

// of returns the entry of a domain, which it creates if needed. r.mu must be held.
func (r *Refusals) of(domain resource.Key) *domainRefusals {
	if r.domains == nil {
		r.domains = map[resource.Key]*domainRefusals{}
	}
	d := r.domains[domain]
	if d == nil {
		d = &domainRefusals{byReason: map[string]uint64{}}
		r.domains[domain] = d
	}
	return d
}

// Record records an error that wraps one of [Verifier.Admit], and ignores others.
func (r *Refusals) Record(err error) {
	refused, ok := errors.AsType[*refusedError](err)
	if !ok {
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	d := r.of(refused.domain)
	d.partners.refuse(refused.client, refused.refusal.Reason)

	refusal := refused.refusal
	refusal.Time = time.Now().UTC()
	refusal.Count = 1
	d.byReason[refusal.Reason]++

	// A client that retries takes one entry, so that it does not displace the others.
	if i := slices.IndexFunc(d.latest, refusal.isSameClient); i >= 0 {
		refusal.Count += d.latest[i].Count
		d.latest = slices.Delete(d.latest, i, i+1)
	}
	d.latest = slices.Insert(d.latest[:min(len(d.latest), MaxRefusals-1)], 0, refusal)
}

// Latest returns the latest refusals of a domain, the newest first.
func (r *Refusals) Latest(domain resource.Key) []Refusal {
	r.mu.Lock()
	defer r.mu.Unlock()
	if d := r.domains[domain]; d != nil {
		return slices.Clone(d.latest)
	}
	return nil
}

// Counts returns the number of a domain's refusals for every reason. With the zeros, Prometheus sees the first refusal
// as an increase.
func (r *Refusals) Counts(domain resource.Key) map[string]uint64 {
	counts := map[string]uint64{}
	for _, reason := range reasons {
		counts[reason] = 0
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if d := r.domains[domain]; d != nil {
		maps.Copy(counts, d.byReason)
	}
	return counts
}

// Retain forgets the refusals of all domains but these.
func (r *Refusals) Retain(domains map[resource.Key]bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.domains, func(key resource.Key, _ *domainRefusals) bool { return !domains[key] })
}
