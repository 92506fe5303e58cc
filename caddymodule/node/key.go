package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/caddyserver/caddy/v2"
)

// KeyOf is the key of what is kept in a directory, as an option names it: with placeholders, or "" for
// the usual one.
func KeyOf(dir string) (Key, error) {
	if dir == "" {
		dir, err := filepath.Abs(filepath.Join(caddy.AppDataDir(), "dgate"))
		return Key{Dir: dir}, errors.Join(err, checkShellWords("data_dir", dir))
	}
	dir, err := Directory("data_dir", dir)
	return Key{Dir: dir}, err
}

// Directory expands the placeholders in an option's directory, and makes it absolute.
func Directory(option, dir string) (string, error) {
	dir, err := caddy.NewReplacer().ReplaceOrErr(dir, true, true)
	if err == nil {
		dir, err = filepath.Abs(dir)
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", option, err)
	}
	return dir, checkShellWords(option, dir)
}

// checkShellWords refuses what a shell would replace in the path of a directory, and Caddy does not.
// A directory of that name that is there already has data.
func checkShellWords(option, dir string) error {
	for word := range strings.SplitSeq(dir, string(filepath.Separator)) {
		if word != "~" && !strings.HasPrefix(word, "$") {
			continue
		}
		if _, err := os.Stat(dir); err != nil {
			return fmt.Errorf("%s: %s is not expanded, so %s would be used literally; write {env.HOME} or an absolute path", option, word, dir)
		}
	}
	return nil
}
