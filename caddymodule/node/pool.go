package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
)

// nodes outlive configurations: the app of a new one finds the node of the old one here.
var nodes = caddy.NewUsagePool()

// Key says what a node keeps its data in.
type Key struct {
	// Dir is the data directory, an absolute path.
	Dir string
	// Memory says that there is none, and that data are forgotten.
	Memory bool
}

// Used tells whether there is a store already, open or not.
func (k Key) Used() bool {
	_, err := os.Stat(filepath.Join(k.Dir, "raft.db"))
	return !k.Memory && !errors.Is(err, fs.ErrNotExist)
}

func (k Key) String() string {
	if k.Memory {
		return "memory"
	}
	return k.Dir
}

// Acquire finds or makes the node for key. There is only one node in a process that has a store open.
func Acquire(key Key) (*Node, error) {
	if running := RunningKey(key); running != key {
		return nil, CannotChange(running, key)
	}
	v, _, err := nodes.LoadOrNew(key, func() (caddy.Destructor, error) { return newNode(key, ratelimit.Process), nil })
	if err != nil {
		return nil, err
	}
	return v.(*Node), nil
}

// RunningKey is the key of the node that has a store open, or otherwise if there is none.
func RunningKey(otherwise Key) Key {
	nodes.Range(func(k, v any) bool {
		if n, ok := v.(*Node); ok && n.Open() {
			otherwise = k.(Key)
			return false
		}
		return true
	})
	return otherwise
}

// CannotChange is why a configuration is refused.
func CannotChange(running, asked Key) error {
	return fmt.Errorf("data_dir and storage cannot change while Caddy runs (running with %s, requested %s): restart Caddy", running, asked)
}

// Release gives a node back that was acquired.
func Release(key Key) error {
	_, err := nodes.Delete(key)
	return err
}

// isCommand tells what Caddy was started for.
func isCommand(names ...string) bool { return len(os.Args) > 1 && slices.Contains(names, os.Args[1]) }

// IsValidating tells whether configurations of this process are never started.
func IsValidating() bool { return isCommand("validate", "adapt") }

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
