package secret

import (
	"context"
	"crypto/sha256"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// maxNameBytes bounds the total length of the names that one VM records, because a module may take them from requests.
// A VM that has read more is replaced when any secret changes.
const maxNameBytes = 4 << 10

// readRecord records the secrets that a VM has read. A module may keep a secret, or a key made from it, in a variable,
// so the VM must not be reused once one of them has changed.
type readRecord struct {
	src              Source
	secretGeneration uint64 // no value in seen was read before this generation
	seen             map[secretID]fingerprint
	nameBytes        int // total length of the names that were read
}

type secretID struct{ namespace, name string }

// fingerprint identifies the result of reading a secret. Absence and failure count too, because a module can also keep
// those.
type fingerprint struct {
	sum           [sha256.Size]byte
	found, failed bool
}

func fingerprintOf(value string, found bool, err error) fingerprint {
	return fingerprint{sum: sha256.Sum256([]byte(value)), found: found, failed: err != nil}
}

type readsKey struct{}

// readRecordOf returns the record of vm.
func readRecordOf(vm *js.VM, src Source) *readRecord {
	return vm.CachedValue(readsKey{}, func(vm *js.VM) any {
		r := &readRecord{src: src, seen: map[secretID]fingerprint{}}
		js.ReuseWhile(vm, r.isUpToDate)
		return r
	}).(*readRecord)
}

// readAndRecord returns a secret and records it.
func (r *readRecord) readAndRecord(ctx context.Context, id secretID) (value string, found bool, err error) {
	if r.nameBytes == 0 { // the first read
		r.secretGeneration, _ = r.src.SecretGeneration(ctx) // after an error it is 0, so isUpToDate compares the values
	}

	value, found, err = r.src.Secret(ctx, id.namespace, id.name)
	r.record(id, fingerprintOf(value, found, err))
	return value, found, err
}

// record notes the result of reading a secret, unless the secret is new and its name exceeds what is left of
// maxNameBytes.
func (r *readRecord) record(id secretID, result fingerprint) {
	if earlier, ok := r.seen[id]; ok {
		if earlier != result {
			r.seen[id] = fingerprint{} // the VM has seen two values, and this matches neither
		}
		return
	}

	r.nameBytes += len(id.name)
	if r.nameBytes <= maxNameBytes {
		r.seen[secretID{namespace: id.namespace, name: strings.Clone(id.name)}] = result
	}
}

// isUpToDate reports whether every recorded secret still has the value that the VM has read.
func (r *readRecord) isUpToDate(ctx context.Context) bool {
	generation, err := r.src.SecretGeneration(ctx)
	switch {
	case err != nil:
		return false
	case generation == r.secretGeneration:
		return true
	case r.nameBytes > maxNameBytes: // not every read was recorded
		return false
	}

	ctx = context.WithoutCancel(ctx) // a client that has left says nothing about the VM
	for id, earlier := range r.seen {
		if fingerprintOf(r.src.Secret(ctx, id.namespace, id.name)) != earlier {
			return false
		}
	}

	r.secretGeneration = generation
	return true
}
