package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
)

// nodes is the process-wide pool of nodes. It lets the new configuration reuse the running node after a reload.
var nodes = caddy.NewUsagePool()

const (
	// defaultDirName is the name of the default data directory, inside Caddy's.
	defaultDirName = "dgate"
	// logFileName is a file that every data directory with a store has.
	logFileName = "raft.db"
)

// Key identifies where a node keeps its data.
type Key struct {
	// Dir is the data directory, an absolute path.
	Dir string
	// Memory means that there is no directory, and data is lost on exit.
	Memory bool
}

// Used reports whether the data directory already contains a store, open or not.
func (k Key) Used() bool {
	_, err := os.Stat(filepath.Join(k.Dir, logFileName))
	return !k.Memory && !errors.Is(err, fs.ErrNotExist)
}

func (k Key) String() string {
	if k.Memory {
		return "memory"
	}
	return k.Dir
}

// Acquire returns the node for key, creating it if necessary. At most one node in a process has an open store.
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

// RunningKey returns the key of the node with an open store, or fallback if there is none.
func RunningKey(fallback Key) Key {
	nodes.Range(func(k, v any) bool {
		if n, ok := v.(*Node); ok && n.Open() {
			fallback = k.(Key)
			return false
		}
		return true
	})
	return fallback
}

// CannotChange returns the error for a reload that changes the store's location.
func CannotChange(running, requested Key) error {
	return fmt.Errorf(
		"data_dir and storage cannot change while Caddy runs (running with %s, requested %s): restart Caddy",
		running,
		requested,
	)
}

// Release undoes one call to [Acquire].
func Release(key Key) error {
	_, err := nodes.Delete(key)
	return err
}

// isCaddyCommand reports whether Caddy was started with one of the named subcommands. Flags may precede the subcommand,
// so it is found by cobra, as in Caddy.
func isCaddyCommand(names ...string) bool {
	root := new(cobra.Command)
	for _, name := range names {
		root.AddCommand(&cobra.Command{Use: name})
	}
	found, _, err := root.Find(os.Args[1:])
	return err == nil && found != root
}

// IsValidating reports whether this process only validates configurations and never starts them.
func IsValidating() bool { return isCaddyCommand("validate", "adapt") }

// KeyOf returns the key for a data_dir value, which may contain placeholders or be "" for the default.
func KeyOf(dir string) (Key, error) {
	if dir == "" {
		dir, err := filepath.Abs(filepath.Join(caddy.AppDataDir(), defaultDirName))
		return Key{Dir: dir}, errors.Join(err, rejectShellExpansions("data_dir", dir))
	}
	dir, err := Directory("data_dir", dir)
	return Key{Dir: dir}, err
}

// Directory expands the placeholders in dir and returns it as an absolute path. option is the configuration option
// that dir came from, for error messages.
func Directory(option, dir string) (string, error) {
	const errOnEmpty, errOnUnknown = true, true
	dir, err := caddy.NewReplacer().ReplaceOrErr(dir, errOnEmpty, errOnUnknown)
	if err == nil {
		dir, err = filepath.Abs(dir)
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", option, err)
	}
	return dir, rejectShellExpansions(option, dir)
}

// rejectShellExpansions rejects path elements such as ~ and $HOME, which a shell would expand but Caddy does not. If
// dir already exists under that literal name, it is accepted, since it may hold data.
func rejectShellExpansions(option, dir string) error {
	for word := range strings.SplitSeq(dir, string(filepath.Separator)) {
		if word != "~" && !strings.HasPrefix(word, "$") {
			continue
		}
		if _, err := os.Stat(dir); err != nil {
			return fmt.Errorf(
				"%s: %s is not expanded, so %s would be used literally; write {env.HOME} or an absolute path", option,
				word, dir,
			)
		}
	}
	return nil
}
