package secret

import (
	"context"
	"crypto/sha256"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// maxNames bounds the total length of the names that one VM records, because a module may take them from requests. A
// VM that has read more is replaced when any secret changes.
const maxNames = 4 << 10

// reads records the secrets that a VM has read. A module may keep a secret, or a key made from it, in a variable, so
// the VM must not be reused once one of them has changed.
type reads struct {
	src        Source
	generation uint64 // no value in seen was read before this generation
	seen       map[secretID]fingerprint
	size       int // of all names that were read
}

type secretID struct{ namespace, name string }

// fingerprint identifies the result of reading a secret. Absence and failure count too, because a module can also keep
// those.
type fingerprint struct {
	sum           [sha256.Size]byte
	found, failed bool
}

func fingerprintOf(value string, found bool, err error) fingerprint {
	return fingerprint{sha256.Sum256([]byte(value)), found, err != nil}
}

type readsKey struct{}

// readsOf returns the record of vm.
func readsOf(vm *js.VM, src Source) *reads {
	return vm.Value(readsKey{}, func(vm *js.VM) any {
		r := &reads{src: src, seen: map[secretID]fingerprint{}}
		js.ReuseWhile(vm, r.current)
		return r
	}).(*reads)
}

// read returns a secret and records it.
func (r *reads) read(ctx context.Context, id secretID) (value string, found bool, err error) {
	if r.size == 0 {
		r.generation, _ = r.src.SecretGeneration(ctx) // after an error it is 0, so current compares the values
	}
	value, found, err = r.src.Secret(ctx, id.namespace, id.name)
	result := fingerprintOf(value, found, err)
	if earlier, ok := r.seen[id]; ok {
		if earlier != result {
			r.seen[id] = fingerprint{} // the VM has seen two values, and this matches neither
		}
	} else {
		r.size += len(id.name)
		if r.size <= maxNames {
			r.seen[secretID{id.namespace, strings.Clone(id.name)}] = result
		}
	}
	return value, found, err
}

// current reports whether every recorded secret still has the value that the VM has read.
func (r *reads) current(ctx context.Context) bool {
	generation, err := r.src.SecretGeneration(ctx)
	switch {
	case err != nil:
		return false
	case generation == r.generation:
		return true
	case r.size > maxNames:
		return false
	}
	ctx = context.WithoutCancel(ctx) // a client that has left says nothing about the VM
	for id, earlier := range r.seen {
		if fingerprintOf(r.src.Secret(ctx, id.namespace, id.name)) != earlier {
			return false
		}
	}
	r.generation = generation
	return true
}
