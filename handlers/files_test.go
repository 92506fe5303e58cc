package handlers

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A script is text in the encodings that Windows saves too; another one is refused, with its place.
func TestReadScript(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, tt := range map[string]struct{ content, want string }{
		"marked.ts":  {"\xef\xbb\xbflet a", "let a"},
		"windows.ts": {"\xff\xfel\x00e\x00t\x00 \x00a\x00", "let a"},
		"old.ts": {
			"\n// f\xfcr", "old.ts: line 2: this is not valid UTF-8; save the file as UTF-8",
		},
	} {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, []byte(tt.content), 0o600); err != nil {
			t.Fatal(err)
		}

		modules, err := readScriptFiles([]string{file})
		var got string
		if err != nil {
			got = strings.TrimPrefix(err.Error(), dir+string(filepath.Separator))
		} else {
			got = modules[0].Source
		}
		if got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}
