package certstore

import (
	"path"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

func fileKey(name string) resource.Key { return resource.Key{Kind: state.File, Name: name} }

// cleanKey normalizes a key: it has no empty elements and cannot escape the root.
func cleanKey(key string) (string, error) {
	name, err := cleanDir(key)
	if err == nil && name == "" {
		err = resource.Errorf(resource.BadRequest, "%q is not a valid storage key", key)
	}
	return name, err
}

// cleanDir is like cleanKey but allows the root, which is "".
func cleanDir(key string) (string, error) {
	name := path.Clean("/" + key)[1:]
	if len(name) > MaxKey {
		return "", resource.Errorf(
			resource.BadRequest, "a storage key must have at most %d bytes, not %d", MaxKey, len(name),
		)
	}
	if strings.IndexByte(name, 0) >= 0 {
		return "", resource.Errorf(resource.BadRequest, "the storage key %q must not contain a NUL byte", name)
	}
	return name, nil
}

// parents returns all ancestor directories of name, outermost first.
func parents(name string) (dirs []string) {
	for i, c := range name {
		if c == '/' {
			dirs = append(dirs, name[:i])
		}
	}
	return dirs
}

// dirPrefix returns the key prefix of everything below dir.
func dirPrefix(dir string) string {
	if dir == "" {
		return ""
	}
	return dir + "/"
}

// compareKeys orders keys like a directory walk: a directory's contents directly follow it.
func compareKeys(a, b string) int {
	return strings.Compare(strings.ReplaceAll(a, "/", "\x00"), strings.ReplaceAll(b, "/", "\x00"))
}

// isStorageTest reports whether name is a temporary key that certmagic writes and reads back to test the storage.
func isStorageTest(name string) bool { return strings.HasPrefix(name, "rw_test_") }

// isChallenge reports whether name is an ACME challenge token, which another node may read immediately.
func isChallenge(name string) bool {
	parts := strings.Split(name, "/")
	return len(parts) > 3 && parts[0] == "acme" && parts[2] == "challenge_tokens"
}

// mayStoreUnencrypted reports whether the value at the path name may be stored unencrypted. It returns false for
// unrecognized paths.
func mayStoreUnencrypted(name string) bool {
	top, _, nested := strings.Cut(name, "/")
	switch top {
	case "certificates", "acme", "pki":
		return strings.HasSuffix(name, ".crt") || strings.HasSuffix(name, ".json")
	case "ocsp":
		return nested
	case "last_clean.json":
		return true
	}
	return false
}
