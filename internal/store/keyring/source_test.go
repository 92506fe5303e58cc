package keyring_test

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
)

func TestParseKEK(t *testing.T) {
	const hexKey = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
	const base64Key = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="
	tests := map[string]struct {
		text string
		want string // the error, without what is always said
	}{
		"hex":                       {hexKey, ""},
		"base64":                    {base64Key, ""},
		"base64 without padding":    {strings.TrimRight(base64Key, "="), ""},
		"a passphrase":              {"correct horse battery staple", ""},
		"space around":              {" \t" + hexKey + "\r\n", ""},
		"16 bytes are a passphrase": {hexKey[:32], ""},
		"words are a passphrase":    {"correct horse battery staple and nothing else", ""},
		"a digit is missing": {
			hexKey[1:], "looks like a key as hex, but must have 64 digits and no space between them; it has 63",
		},
		"a byte too many": {
			hexKey + "20", "looks like a key as hex, but must have 64 digits and no space between them; it has 66",
		},
		"a space inside": {
			hexKey[:32] + "\n" + hexKey[32:],
			"looks like a key as hex, but must have 64 digits and no space between them; it has 64",
		},
		"base64, cut short": {
			base64Key[:42],
			"looks like a key as base64, but must encode 32 bytes (43 characters and an optional =); it has 42. If it is a passphrase, include spaces or change its length",
		},
		"base64, of 33 bytes": {
			base64Key[:43] + "g",
			"looks like a key as base64, but must encode 32 bytes (43 characters and an optional =); it has 44. If it is a passphrase, include spaces or change its length",
		},
		"too short": {
			"short-passphras", "must be 32 bytes as hex or base64, or a passphrase of at least 16 characters",
		},
		"nothing": {
			"", "must be 32 bytes as hex or base64, or a passphrase of at least 16 characters",
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			kek, err := keyring.ParseKEK(tt.text)
			if tt.want != "" {
				if err == nil || err.Error() != tt.want {
					t.Errorf("ParseKEK(%q) = %v, want the error %q", tt.text, err, tt.want)
				}
				return
			}

			if err != nil {
				t.Fatalf("ParseKEK(%q) = %v, want a key", tt.text, err)
			}
			if kek == nil {
				t.Errorf("ParseKEK(%q) = nil without an error, want a key", tt.text)
			}
		})
	}

	store := changetest.New(t)
	a, errA := keyring.ParseKEK(hexKey)
	b, errB := keyring.ParseKEK(base64Key)
	if errA != nil || errB != nil {
		t.Fatalf("ParseKEK gave the errors %v for hex and %v for base64, want none", errA, errB)
	}

	expectDecrypts(t, keyring.New(store, sourceOf(b)), seal(t, keyring.New(store, sourceOf(a)), plain))
}

// What a key has encrypted can be read however the key is saved, and nobody encrypts it anew: nodes
// of release 0.1.0 know each of these forms for another key.
func TestFormsOfOneKey(t *testing.T) {
	const key = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
	var utf16 strings.Builder
	for _, b := range []byte(key + "\r\n") {
		utf16.Write([]byte{b, 0})
	}

	quoted, fromWindows := `"`+key+`"`, "\xff\xfe"+utf16.String()
	forms := map[string]string{
		"in quotes, as docker leaves them": quoted, "in single quotes": "'" + key + "'", "before a comma": key + ",",
		"with a byte-order mark": "\ufeff" + key, "in UTF-16": fromWindows,
		"in UTF-16 without a mark": utf16.String(),
		"in UTF-32":                "\xff\xfe\x00\x00" + strings.ReplaceAll(utf16.String(), "\x00", "\x00\x00\x00"),
	}

	reads := func(t *testing.T, store *changetest.Store, with, text string) {
		t.Helper()
		before := dataKeys(t, store)
		k := withKey(t, store, with)
		expectDecrypts(t, k, text)
		if renewed, err := k.Unlock(t.Context()); renewed != 0 || err != nil {
			t.Errorf("%d data keys were encrypted anew, %v", renewed, err)
		}
		if diff := cmp.Diff(before, dataKeys(t, store)); diff != "" {
			t.Errorf("data keys changed:\n%s", diff)
		}
	}

	store := changetest.New(t)
	text := seal(t, withKey(t, store, key), plain)
	for name, form := range forms {
		t.Run(name, func(t *testing.T) {
			reads(t, store, form, text)
			if form != quoted && form != fromWindows {
				return // each takes the time of several passphrases
			}
			store := changetest.New(t)
			reads(t, store, key, seal(t, withKey(t, store, form), plain))
		})
	}
}

func TestKeyFileEncodings(t *testing.T) {
	const key = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
	wide := strings.ReplaceAll(key+"\r\n", "", "\x00")[1:] // UTF-16LE without a mark
	store := changetest.New(t)
	sealed := seal(t, withKey(t, store, key), plain)

	keyringWithFile := func(content string) (_ *keyring.Keyring, path string) {
		path = filepath.Join(t.TempDir(), keyring.FileName)
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return keyring.New(store, keyring.Source{File: path}), path
	}

	for _, content := range []string{"\ufeff" + key + "\r\n", "\xff\xfe" + wide} {
		k, _ := keyringWithFile(content)
		expectDecrypts(t, k, sealed)
	}

	k, path := keyringWithFile(wide)
	want := path + ": line 1: this has a zero byte, like UTF-32 or UTF-16 without a byte order mark; save the file as"
	if _, err := k.Open(secret, "data", sealed); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("Open with a key file in UTF-16 without a mark = %v, want an error with %q", err, want)
	}
}

func withKey(t *testing.T, store *changetest.Store, text string) *keyring.Keyring {
	t.Helper()
	kek, err := keyring.ParseKEK(text)
	if err != nil {
		t.Fatal(err)
	}
	return keyring.New(store, sourceOf(kek))
}

// The key file is made when the first value is encrypted, and not by looking.
func TestKeyFileIsCreatedOnFirstSeal(t *testing.T) {
	file := filepath.Join(t.TempDir(), keyring.FileName)
	k := keyring.New(changetest.New(t), keyring.Source{File: file})
	if _, err := k.Unlock(t.Context()); err != nil {
		t.Error(err)
	}
	if _, err := k.Open(secret, "data", "dg1.AQ"); err == nil {
		t.Error("nonsense decrypts")
	}
	if _, err := os.Stat(file); !os.IsNotExist(err) {
		t.Errorf("the key file exists already: %v", err)
	}

	seal(t, k, plain)
	info, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	if runtime.GOOS != "windows" && info.Mode().Perm() != 0o600 {
		t.Errorf("the mode of the key file is %s", info.Mode())
	}
	if left, _ := filepath.Glob(file + ".*"); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

// A damaged key file is an error that says where it is, and is left as it is.
func TestDamagedFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), keyring.FileName)
	if err := os.WriteFile(file, []byte("oops-secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	_, err := keyring.New(changetest.New(t), keyring.Source{File: file}).Seal(t.Context(), secret, "data", plain)
	want := "encrypt secret default/k: encryption key file: " + file +
		" does not hold 32 bytes as hex or base64; restore it from a backup"
	if err == nil || err.Error() != want {
		t.Errorf("error %v, want %s", err, want)
	}
	if data, err := os.ReadFile(file); string(data) != "oops-secret\n" {
		t.Errorf("the file has become %q, %v", data, err)
	}
}

// From a key file to a configured key, to another one, and back: values stay readable, and after
// Unlock the older key is not needed.
func TestChangeOfKEK(t *testing.T) {
	file := filepath.Join(t.TempDir(), keyring.FileName)
	store := changetest.New(t)
	text := seal(t, keyring.New(store, keyring.Source{File: file}), plain)
	first, second := keyring.NewKEK(), keyring.NewKEK()
	passphrase, err := keyring.ParseKEK("correct horse battery staple")
	if err != nil {
		t.Fatal(err)
	}

	steps := []struct {
		name        string
		with, after keyring.Source
	}{
		{"file to key", keyring.Source{Keys: sourceOf(first).Keys, File: file}, sourceOf(first)},
		{"key to key", sourceOf(second, first), sourceOf(second)},
		{"key to passphrase", sourceOf(passphrase, second), sourceOf(passphrase)},
		{"passphrase to key", sourceOf(first, passphrase), sourceOf(first)},
	}

	for _, step := range steps {
		k := keyring.New(store, step.with)
		expectDecrypts(t, k, text)
		if renewed, err := k.Unlock(t.Context()); err != nil || renewed != 1 {
			t.Fatalf("%s: Unlock with both KEKs renewed %d data keys, %v, want 1", step.name, renewed, err)
		}

		stored := dataKeys(t, store)
		k = keyring.New(store, step.after)
		expectDecrypts(t, k, text)
		if renewed, err := k.Unlock(t.Context()); err != nil || renewed != 0 {
			t.Fatalf("%s: Unlock with only the new KEK renewed %d data keys, %v, want 0", step.name, renewed, err)
		}
		if now := dataKeys(t, store); len(now) != 1 || now[0] != stored[0] {
			t.Errorf("%s: nothing was to do, but data keys changed from %v to %v", step.name, stored, now)
		}
	}
}

// A configuration whose key changes while the program runs needs no list of keys.
func TestKEKChangesWithoutRestart(t *testing.T) {
	file := filepath.Join(t.TempDir(), keyring.FileName)
	store := changetest.New(t)
	keks := []*keyring.KEK{keyring.NewKEK()}
	k := keyring.New(store, keyring.Source{Keys: func() []*keyring.KEK { return keks }, File: file})
	text := seal(t, k, plain)

	for _, next := range [][]*keyring.KEK{{keyring.NewKEK()}, nil} {
		keks = next
		if _, err := k.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
		expectDecrypts(
			t,
			keyring.New(store, keyring.Source{Keys: func() []*keyring.KEK { return next }, File: file}),
			text,
		)
	}
}
