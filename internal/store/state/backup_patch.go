package state

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"io"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// RestorePatch returns the operations for [PatchBackup]. A restore calls it once it has read and verified the backup.
type RestorePatch func() ([]Op, error)

type restorePatchKey struct{}

// WithRestorePatch returns a context in which a restore changes the backup first.
func WithRestorePatch(ctx context.Context, patch RestorePatch) context.Context {
	return context.WithValue(ctx, restorePatchKey{}, patch)
}

// RestorePatchOps calls the function of [WithRestorePatch], if there is one.
func RestorePatchOps(ctx context.Context) ([]Op, error) {
	if patch, ok := ctx.Value(restorePatchKey{}).(RestorePatch); ok {
		return patch()
	}
	return nil, nil
}

// PatchBackup copies the backup in r to w, with the resources that ops store, and without those that they delete. It
// ignores their conditions. No two may be for the same resource. now becomes the update time of what they store.
func PatchBackup(w io.Writer, r io.Reader, ops []Op, now time.Time) error {
	// The header is needed before the first record, so it is read twice.
	var start bytes.Buffer
	m, _, err := readHeader(bufio.NewReader(io.TeeReader(r, &start)), sha256.New())
	if err != nil {
		return err
	}
	m.requireLevel(uint64((&Command{Ops: ops}).Level()))

	p := &backupPatcher{now: now, pending: slices.Clone(ops)}
	slices.SortFunc(p.pending, func(a, b Op) int { return bytes.Compare(backupKey(a.Key), backupKey(b.Key)) })
	return writeFramed(w, backupMagic, &m, func(out *recordWriter) error {
		p.out = out
		if _, err := readBackup(io.MultiReader(&start, r), p.copyResource, p.copyOther); err != nil {
			return err
		}
		return p.addRest()
	})
}

// backupKey returns the key by which the resources of a backup are ordered.
func backupKey(key resource.Key) []byte { return joinKey(key.Kind, key.Namespace, key.Name) }

// backupPatcher merges operations into the resources of a backup.
type backupPatcher struct {
	out     *recordWriter
	now     time.Time
	pending []Op // in the order of the backup
}

func (p *backupPatcher) copyResource(key resource.Key, value []byte) error {
	for len(p.pending) > 0 && bytes.Compare(backupKey(p.pending[0].Key), backupKey(key)) < 0 {
		if err := p.applyNext(p.now.UnixNano()); err != nil {
			return err
		}
	}
	if len(p.pending) == 0 || p.pending[0].Key != key {
		return p.out.writeRecord(sectionResource, backupKey(key), value)
	}

	replaced, err := decodeStored(value, withoutLinks)
	if err != nil {
		return damagedError(key, err)
	}
	return p.applyNext(replaced.created)
}

// copyOther copies a record of the history or the usage, which follow the resources.
func (p *backupPatcher) copyOther(s section, key, value []byte) error {
	if err := p.addRest(); err != nil {
		return err
	}
	return p.out.writeRecord(s, key, value)
}

func (p *backupPatcher) addRest() error {
	for len(p.pending) > 0 {
		if err := p.applyNext(p.now.UnixNano()); err != nil {
			return err
		}
	}
	return nil
}

// applyNext writes what the next operation stores. The restore gives it a version.
func (p *backupPatcher) applyNext(created int64) error {
	op := p.pending[0]
	p.pending = p.pending[1:]
	if op.Delete {
		return nil
	}

	c, err := op.toChange()
	if err != nil {
		return err
	}
	value := storedValue{
		created:     created,
		updated:     p.now.UnixNano(),
		data:        c.data,
		refs:        c.refs,
		claims:      c.claims,
		fingerprint: c.fingerprint,
		expires:     c.expires,
	}
	return p.out.writeRecord(sectionResource, backupKey(op.Key), value.encode())
}
