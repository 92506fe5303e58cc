package atomicfile

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestStream(t *testing.T) {
	type files = map[string]string
	errFull := errors.New("the disk is full")
	for name, tt := range map[string]struct {
		options       Options
		writeErr, err error
		before, after files
	}{
		"replace":      {before: files{"f": "old", "f.new": "a leftover"}, after: files{"f": "new"}},
		"failed write": {writeErr: errFull, err: errFull, before: files{"f": "old"}, after: files{"f": "old"}},
		"create only":  {options: Options{NoReplace: true}, after: files{"f": "new"}},
		"existing file": {
			options: Options{NoReplace: true}, err: os.ErrExist, before: files{"f": "old"}, after: files{"f": "old"},
		},
		"foreign temporary": {
			options: Options{Temp: "t"}, err: os.ErrExist, before: files{"t": "other"}, after: files{"t": "other"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			for name, text := range tt.before {
				if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}

			err := Stream("f", tt.options, func(f *os.File) error {
				_, err := f.WriteString("new")
				return errors.Join(err, tt.writeErr)
			})
			if !errors.Is(err, tt.err) {
				t.Errorf("got error %v, want %v", err, tt.err)
			}

			got := files{}
			names, _ := filepath.Glob("*")
			for _, name := range names {
				text, _ := os.ReadFile(name)
				got[name] = string(text)
			}

			if diff := cmp.Diff(tt.after, got); diff != "" {
				t.Errorf("files (-want +got):\n%s", diff)
			}
		})
	}
}
