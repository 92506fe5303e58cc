package manifest

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

// The digest changes with the file that holds a secret, and does not depend on the secret's value.
func TestDigestOfSecrets(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string, modified int64) string {
		t.Helper()
		name = filepath.Join(dir, name)
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(name, time.Time{}, time.Unix(modified, 0)); err != nil {
			t.Fatal(err)
		}
		return Digest([]string{filepath.Join(dir, "f.yaml")}, nil)
	}

	literal := func(value string, modified int64) string {
		return write("f.yaml", "secrets: [{name: s, data: "+value+"}]\n", modified)
	}
	if one, two, later := literal("one", 10), literal("two", 10), literal("two", 20); one == "" || one != two ||
		two == later {
		t.Errorf("a secret in the resource file: digests %q, %q and %q", one, two, later)
	}

	literal("'{file.s.txt}'", 10)
	if one, two, later := write("s.txt", "one", 10), write("s.txt", "two", 10), write("s.txt", "two", 20); one == "" ||
		one != two || two == later {
		t.Errorf("a secret in its own file: digests %q, %q and %q", one, two, later)
	}
}
