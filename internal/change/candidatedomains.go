package change

import (
	"cmp"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// checkHandshakesUnchanged rejects a candidate that changes which clients need which certificates. Handshakes follow
// the live domains, so neither a rehearsal nor a canary could test that.
func (a *attempt) checkHandshakesUnchanged() error {
	for _, op := range a.ops {
		if op.Key.Kind != "domain" || op.OnlyPrecondition {
			continue
		}

		before, _, err := state.Load[*resource.Domain](a.db, op.Key)
		if err != nil {
			return err
		}
		change, err := changeOf(op)
		if err != nil {
			return err
		}
		after, _ := change.Object.(*resource.Domain) // nil for a deletion

		absent := new(resource.Domain)
		if !sameClientCertificates(cmp.Or(before, absent), cmp.Or(after, absent)) {
			return resource.Errorf(
				resource.BadRequest,
				"%s: a rehearsal or canary cannot test a change to client certificates; make it with apply or deploy --now",
				op.Key,
			)
		}
	}
	return nil
}

// sameClientCertificates reports whether two versions of a domain ask the same hosts for the same certificates.
func sameClientCertificates(a, b *resource.Domain) bool {
	if a.ClientCA != b.ClientCA || a.ClientCRL != b.ClientCRL || a.ClientAuthMode() != b.ClientAuthMode() {
		return false
	}
	sameHosts := slices.Equal(a.Patterns, b.Patterns) && slices.Equal(a.Ports, b.Ports) && a.Priority == b.Priority
	return a.ClientCA == "" || sameHosts
}
