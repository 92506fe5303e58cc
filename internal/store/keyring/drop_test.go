package keyring_test

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// backupWithSecrets returns a backup with each kind of encrypted value, and the keyring that can read it.
func backupWithSecrets(t *testing.T) ([]byte, *keyring.Keyring) {
	t.Helper()
	store := changetest.New(t)
	k := keyring.New(store, sourceOf(keyring.NewKEK()))
	sealed := seal(t, k, plain)

	for _, obj := range []resource.Object{
		&resource.Secret{Name: "k", Namespace: "default", Data: sealed},
		&resource.Domain{Name: "auto", Namespace: "default", Patterns: []string{"auto.test"}},
		&resource.Domain{
			Name: "own", Namespace: "default", Patterns: []string{"own.test"},
			Cert: "a chain", PrivateKey: sealed, DefaultCert: true, ClientCA: "a CA",
		},
	} {
		op, err := state.Put(obj, state.Condition{})
		if err != nil {
			t.Fatal(err)
		}
		propose(t, store, op)
	}

	for _, name := range []string{
		"certificates/ca/a/a.crt", "certificates/ca/a/a.json", "certificates/ca/a/a.key", "ocsp/a",
		"pki/authorities/one/intermediate.crt", "pki/authorities/one/root.crt", "pki/authorities/one/root.key",
		"pki/authorities/two/intermediate.crt", "pki/authorities/two/intermediate.key", "pki/authorities/two/root.crt",
	} {
		data := "ppublic"
		if strings.HasSuffix(name, ".key") {
			data = "s" + sealed
		}
		propose(t, store, state.Op{Key: resource.Key{Kind: state.File, Name: name}, Data: []byte(data)})
	}

	var backup bytes.Buffer
	if _, err := store.DB().Backup(&backup, time.Now()); err != nil {
		t.Fatal(err)
	}
	return backup.Bytes(), k
}

func TestDropUnreadable(t *testing.T) {
	backup, _ := backupWithSecrets(t)
	other := keyring.New(changetest.New(t), sourceOf(keyring.NewKEK()))

	var result bytes.Buffer
	dropped, err := other.DropUnreadable(&result, bytes.NewReader(backup))
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"cert and key of domain default/own",
		"file certificates/ca/a/a.crt", "file certificates/ca/a/a.json", "file certificates/ca/a/a.key",
		"file pki/authorities/one/intermediate.crt",
		"file pki/authorities/one/root.crt", "file pki/authorities/one/root.key",
		"file pki/authorities/two/intermediate.crt", "file pki/authorities/two/intermediate.key",
		"secret default/k",
	}
	if diff := cmp.Diff(want, dropped); diff != "" {
		t.Errorf("what is dropped differs (-want +got):\n%s", diff)
	}

	var kept []string
	isWanted := func(kind string) bool { return kind == "domain" || kind == "secret" || kind == state.File }
	_, err = state.ScanBackup(&result, isWanted, func(rec state.Record) error {
		kept = append(kept, rec.Key.Name)
		if rec.Key.Name != "own" {
			return nil
		}

		obj, err := rec.Object()
		if err != nil {
			return err
		}
		if d := obj.(*resource.Domain); d.Cert+d.PrivateKey != "" || d.DefaultCert || d.ClientCA != "a CA" {
			t.Errorf("the domain is %+v, want it to lack only its certificate", d)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"auto", "own", "ocsp/a", "pki/authorities/two/root.crt"}, kept); diff != "" {
		t.Errorf("what is kept differs (-want +got):\n%s", diff)
	}
}

func TestDropUnreadableKeepsReadableBackup(t *testing.T) {
	backup, k := backupWithSecrets(t)

	var result bytes.Buffer
	dropped, err := k.DropUnreadable(&result, bytes.NewReader(backup))
	if err != nil || len(dropped) > 0 || !bytes.Equal(result.Bytes(), backup) {
		t.Errorf("DropUnreadable = %q, %v, with %d bytes; want the same %d", dropped, err, result.Len(), len(backup))
	}
}

// The copy has a checksum of its own, which must not vouch for a damaged backup.
func TestDropUnreadableRejectsTruncatedBackup(t *testing.T) {
	backup, k := backupWithSecrets(t)

	for _, size := range []int64{0, 20, int64(len(backup)) / 2, int64(len(backup)) - 10} {
		var result bytes.Buffer
		_, dropErr := k.DropUnreadable(&result, io.LimitReader(bytes.NewReader(backup), size))
		_, _, verifyErr := state.VerifyBackup(&result)
		if dropErr == nil || verifyErr == nil {
			t.Errorf("with %d bytes, DropUnreadable: %v, VerifyBackup: %v; want two errors", size, dropErr, verifyErr)
		}
	}
}
