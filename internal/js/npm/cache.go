package npm

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/atomicfile"
)

// Cache reuses bundles whose inputs have not changed. It serves one reading of a set of files, during which it looks
// at each input once. The zero value is empty. It is not safe for concurrent use.
type Cache struct {
	// Dir is where [Cache.Save] has stored the bundles of an earlier process. Optional.
	Dir string
	// Digests makes [File.Bundle] return the digest of the code, which then need not be read. Do not save such a cache.
	Digests bool

	earlier, used map[string]*cached // by file name in Dir
	seen          observer
}

// cached is a bundle with its inputs. Its file has a line of JSON, followed by the code.
type cached struct {
	Inputs   *inputs `json:"inputs"`
	Digest   []byte  `json:"digest"` // empty like code
	Checksum uint32  `json:"checksum"`

	code  []byte // empty if there was nothing to bundle
	saved bool
}

// Next returns a cache for reading the files again, which has the bundles that c has used.
func (c *Cache) Next() *Cache { return &Cache{Dir: c.Dir, earlier: c.used} }

// program identifies this executable, because another one may bundle differently.
var program = sync.OnceValue(func() string {
	info, _ := debug.ReadBuildInfo()
	id := fmt.Sprint(info)
	if path, err := os.Executable(); err == nil {
		if stat, err := os.Stat(path); err == nil {
			id += fmt.Sprint(stat.Size())
		}
	}
	return id
})

// bundle is [File.Bundle] for a file with an absolute path.
func (c *Cache) bundle(f File) ([]byte, bool, error) {
	dir, _ := filepath.EvalSymlinks(filepath.Dir(f.Path)) // without it, no import resolves
	name := fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%s %q %q %d %s", program(), f.Path, dir, f.Limit, f.Code)))
	entry := c.find(name)
	if entry == nil || !entry.Inputs.unchanged(f, &c.seen) {
		entry = &cached{Inputs: record(&f, &c.seen)}
		code, ok, err := f.bundle()
		if ok {
			sum := sha256.Sum256(code)
			entry.Digest = sum[:]
		}
		if err != nil || entry.Inputs.incomplete || bytes.Contains(code, []byte("__glob")) { // esbuild expands import("./" + name) itself
			return code, ok, err
		}
		entry.code, entry.Checksum = code, crc32.ChecksumIEEE(code)
	}
	if c.used == nil {
		c.used = map[string]*cached{}
	}
	c.used[name] = entry
	if c.Digests {
		return entry.Digest, len(entry.Digest) > 0, nil
	}
	return entry.code, len(entry.code) > 0, nil
}

// find returns nil if a bundle is missing or damaged.
func (c *Cache) find(name string) *cached {
	if entry := cmp.Or(c.used[name], c.earlier[name]); entry != nil || c.Dir == "" {
		return entry
	}
	file, err := os.Open(filepath.Join(c.Dir, name))
	if err != nil {
		return nil
	}
	defer file.Close()
	r, entry := bufio.NewReader(file), &cached{saved: true}
	header, _ := r.ReadBytes('\n') // a part is not valid JSON
	stat, err := file.Stat()
	if err != nil || json.Unmarshal(header, entry) != nil || entry.Inputs == nil {
		return nil
	}
	if !c.Digests {
		entry.code = make([]byte, max(stat.Size()-int64(len(header)), 0))
		if _, err := io.ReadFull(r, entry.code); err != nil || entry.Checksum != crc32.ChecksumIEEE(entry.code) {
			return nil
		}
	}
	return entry
}

// Save stores the bundles that were used in Dir, and removes all others.
func (c *Cache) Save() error {
	if c.earlier = nil; c.Dir == "" {
		return nil
	}
	files, err := os.ReadDir(c.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		if len(c.used) == 0 {
			return nil
		}
		err = os.Mkdir(c.Dir, 0o700)
	}
	for _, file := range files {
		if c.used[file.Name()] == nil {
			err = cmp.Or(err, os.Remove(filepath.Join(c.Dir, file.Name())))
		}
	}
	for name, entry := range c.used {
		if err == nil && !entry.saved {
			header, _ := json.Marshal(entry) // strings and numbers
			err = atomicfile.Write(filepath.Join(c.Dir, name), slices.Concat(header, []byte("\n"), entry.code), false)
			entry.saved = err == nil
		}
	}
	return err
}
