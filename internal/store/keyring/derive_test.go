package keyring_test

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
)

func derive(t *testing.T, k *keyring.Keyring, purpose string) []byte {
	t.Helper()
	key, err := k.Derive(t.Context(), purpose)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func TestDerivedKeyOutlastsRotations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := changetest.New(t)
		oldKEK, newKEK := keyring.NewKEK(), keyring.NewKEK()
		k := keyring.New(store, sourceOf(oldKEK))
		want := derive(t, k, "cookies")

		time.Sleep(2 * 365 * 24 * time.Hour)
		seal(t, k, plain)
		if n := len(dataKeys(t, store)); n != 2 {
			t.Fatalf("there are %d data keys, want 2", n)
		}
		if _, err := keyring.New(store, sourceOf(newKEK, oldKEK)).Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}

		if got := derive(t, keyring.New(store, sourceOf(newKEK)), "cookies"); !bytes.Equal(got, want) {
			t.Errorf("the key is %x after the rotations, want %x", got, want)
		}
	})
}

func TestDerivedKeysDiffer(t *testing.T) {
	source := sourceOf(keyring.NewKEK())
	store := changetest.New(t)
	key := derive(t, keyring.New(store, source), "cookies")

	for name, other := range map[string][]byte{
		"another purpose": derive(t, keyring.New(store, source), "other"),
		"another store":   derive(t, keyring.New(changetest.New(t), source), "cookies"),
		"a lost KEK":      derive(t, keyring.New(store, sourceOf(keyring.NewKEK())), "cookies"),
	} {
		if bytes.Equal(other, key) {
			t.Errorf("%s gives the same key, want another", name)
		}
	}
}
