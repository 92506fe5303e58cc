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

	one, two, later := literal("one", 10), literal("two", 10), literal("two", 20)
	if one == "" {
		t.Error("Digest with an inline secret is empty, want a digest")
	}
	if one != two {
		t.Errorf("another value of the inline secret changed the digest from %q to %q, want no change", one, two)
	}
	if two == later {
		t.Errorf("the digest is still %q after the resource file was touched, want a new one", later)
	}

	literal("'{file.s.txt}'", 10)
	one, two, later = write("s.txt", "one", 10), write("s.txt", "two", 10), write("s.txt", "two", 20)
	if one == "" {
		t.Error("Digest with a secret in its own file is empty, want a digest")
	}
	if one != two {
		t.Errorf("another value in the secret's file changed the digest from %q to %q, want no change", one, two)
	}
	if two == later {
		t.Errorf("the digest is still %q after the secret's file was touched, want a new one", later)
	}
}
