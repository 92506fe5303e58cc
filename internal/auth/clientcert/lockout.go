package clientcert

import (
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

const (
	// A lockout takes this many refusals, and this long without an admitted client.
	minLockoutRefusals = 3
	minLockoutDuration = 10 * time.Second

	// maxPartners is how many admitted clients are remembered for a domain.
	maxPartners = 100
)

// Lockout is a domain that refuses the certificates of its former clients, and admits none.
type Lockout struct {
	Domain resource.Key
	// Reason is that of the latest refusal.
	Reason string
}

type clientName struct{ subject, issuer string }

// partners follows the clients that a domain has admitted. Anyone can cause a refusal, so only theirs count.
type partners struct {
	admitted map[clientName]bool
	streak   refusalStreak
}

// refusalStreak describes the refusals of partners since a domain last admitted a client.
type refusalStreak struct {
	since      time.Time
	count      int
	reason     string // of the latest
	isReported bool   // the latest has been reported as a lockout

	first         clientName
	affectsOthers bool // the cause is not limited to the first client
}

func (p *partners) admit(client clientName) {
	p.streak = refusalStreak{}
	if p.admitted[client] {
		return
	}

	if p.admitted == nil {
		p.admitted = map[clientName]bool{}
	}
	for other := range p.admitted { // make room
		if len(p.admitted) < maxPartners {
			break
		}
		delete(p.admitted, other)
	}
	p.admitted[client] = true
}

func (p *partners) refuse(client clientName, reason string) {
	if reason == reasonNoCertificate || !p.recognizes(client) {
		return
	}

	streak := &p.streak
	if streak.count == 0 {
		streak.since = time.Now()
		streak.first = client
	}
	streak.count++
	streak.reason = reason
	streak.isReported = false

	// Trouble with a CA that nobody has used before, as when one partner moves too early, spares the others.
	isAboutCA := slices.Contains([]string{reasonUnknownCA, reasonCAExpired, reasonInvalid}, reason)
	concernsCA := isAboutCA && p.hasAdmittedIssuer(client.issuer)
	streak.affectsOthers = streak.affectsOthers || concernsCA || client != streak.first
}

// recognizes reports whether a client has the issuer of an admitted one, or its subject, as after a move to a new CA.
func (p *partners) recognizes(client clientName) bool {
	for known := range p.admitted {
		if known.issuer == client.issuer || known.subject == client.subject {
			return true
		}
	}
	return false
}

func (p *partners) hasAdmittedIssuer(issuer string) bool {
	for known := range p.admitted {
		if known.issuer == issuer {
			return true
		}
	}
	return false
}

func (p *partners) areLockedOut() bool {
	// One partner that retries with a revoked or expired certificate says nothing about the quiet ones.
	concernsAll := p.streak.affectsOthers || len(p.admitted) == 1
	return concernsAll && p.streak.count >= minLockoutRefusals && time.Since(p.streak.since) >= minLockoutDuration
}

// RecordAdmission records that a domain has admitted a request with a valid certificate. Handshakes would not suffice,
// because a connection can stay open for days.
func (r *Refusals) RecordAdmission(domain resource.Key, client *Client) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.of(domain).partners.admit(clientName{subject: client.SubjectDN, issuer: client.Issuer})
}

// TakeLockouts returns the current lockouts. It returns one again only after another refusal.
func (r *Refusals) TakeLockouts() (lockouts []Lockout) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for key, d := range r.domains {
		streak := &d.partners.streak
		if !streak.isReported && d.partners.areLockedOut() {
			streak.isReported = true
			lockouts = append(lockouts, Lockout{Domain: key, Reason: streak.reason})
		}
	}
	return lockouts
}
