package revocation_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/change/history"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// site is a store that people, files and backups change.
type site struct {
	*testing.T
	*change.Writer
	store *changetest.Store
	keys  *keyring.Keyring
	kek   *keyring.KEK

	accepted []string // the warnings that each change accepts
}

func newSite(t *testing.T, kek *keyring.KEK) *site {
	t.Helper()
	store := changetest.New(t)
	keys := keyring.New(store, keyring.Source{Keys: func() []*keyring.KEK { return []*keyring.KEK{kek} }})
	writer := &change.Writer{Trusted: true, Store: store, Sealer: keys}
	s := &site{T: t, Writer: writer, store: store, keys: keys, kek: kek}
	s.must(store.Apply(state.Command{ClusterID: strconv.FormatInt(time.Now().UnixNano(), 10)}).Err)
	return s
}

// commitUnrecorded commits an operation as old releases did, which kept revocations only in the history.
func (s *site) commitUnrecorded(source string, op state.Op) {
	s.Helper()
	s.must(s.store.Apply(state.Command{Ops: []state.Op{op}, Origin: &state.Origin{Source: source}}).Err)
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// from returns the context of a change with a [state.Origin.Source].
func (s *site) from(source string) context.Context {
	ctx := change.WithStrictness(s.Context(), lint.Options{Ignore: s.accepted})
	return state.WithOrigin(ctx, state.Origin{Source: source})
}

// apply makes changes, which are resources to store and keys to delete.
func (s *site) apply(source string, targets ...any) change.Results {
	s.Helper()
	results, err := s.Apply(s.from(source), changesOf(targets...)...)
	s.must(err)
	return results
}

func changesOf(targets ...any) (changes []change.Change) {
	for _, target := range targets {
		if obj, ok := target.(resource.Object); ok {
			changes = append(changes, change.Change{Object: resource.Clone(obj)})
		} else {
			changes = append(changes, change.Change{Key: target.(resource.Key)})
		}
	}
	return changes
}

// forget lets all transactions leave the history, which happens when the next one is added.
func (s *site) forget() {
	s.store.PassTime(100 * 24 * time.Hour)
	s.apply("command", &resource.Collection{Name: "clock", Namespace: "default", Tags: []string{s.timeTag()}})
}

func (s *site) timeTag() string { return strconv.FormatInt(s.store.Now().UnixNano(), 10) }

// list returns the stored resources of a kind, with decrypted secrets.
func (s *site) list(kind string) (objects []resource.Object) {
	s.Helper()
	for _, rec := range s.records(kind) {
		obj, err := rec.Object()
		s.must(err)
		if secret, ok := obj.(*resource.Secret); ok {
			secret.Data, err = s.keys.Open(rec.Key, "data", secret.Data)
			s.must(err)
		}
		objects = append(objects, obj)
	}
	return objects
}

func (s *site) records(kind string) (records []state.Record) {
	s.Helper()
	s.must(s.store.DB().View(func(r *state.Reader) error {
		for rec, err := range r.List(kind, "") {
			if err != nil {
				return err
			}
			records = append(records, rec)
		}
		return nil
	}))
	return records
}

// revert undoes a transaction as the admin API does.
func (s *site) revert(index uint64, credentials history.Credentials) error {
	undo, err := history.Revert(s.store.DB(), index, credentials)
	if err != nil {
		return err
	}
	changes, err := undo.Changes(s.Writer)
	if err != nil || len(changes) == 0 {
		return err
	}

	_, err = s.Apply(state.WithOrigin(s.Context(), state.Origin{Source: "command", Reverts: index}), changes...)
	return err
}

func (s *site) backup() []byte {
	s.Helper()
	var backup bytes.Buffer
	_, err := s.store.DB().Backup(&backup, s.store.Now())
	s.must(err)
	return backup.Bytes()
}

// restore restores a backup as the admin API does.
func (s *site) restore(backup []byte, credentials history.Credentials) lint.Findings {
	s.Helper()
	plan, err := history.PlanRestore(bytes.NewReader(backup), history.RestoreOptions{
		Credentials:    credentials,
		Revocations:    s.Revocations(s.store.DB()),
		SealerOfBackup: s.keys.SealerOfBackup,
	})
	s.must(err)
	ops, err := plan.Patch(s.Context())
	s.must(err)

	var patched bytes.Buffer
	s.must(state.PatchBackup(&patched, bytes.NewReader(backup), ops, s.store.Now()))
	restore := &state.Restore{ID: "restore", Sum: sha256.Sum256(patched.Bytes())}
	for i, part := range slices.Collect(slices.Chunk(patched.Bytes(), state.PartSize)) {
		s.must(s.store.Apply(state.Command{Ops: []state.Op{restore.PutPart(i, part)}}).Err)
	}
	s.must(s.store.Apply(state.Command{Restore: restore, Anew: true, Origin: &state.Origin{Source: "command"}}).Err)
	return plan.Warnings
}

// onNewMachine returns a new cluster with the given encryption key, into which a backup of s has been restored.
func (s *site) onNewMachine(kek *keyring.KEK) *site {
	s.Helper()
	moved := newSite(s.T, kek)
	moved.store.PassTime(time.Until(s.store.Now()) + time.Second)
	moved.restore(s.backup(), "")
	return moved
}
