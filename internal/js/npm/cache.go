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

	"github.com/dgate-io/caddy-dgate/internal/lib/atomicfile"
)

// Cache reuses bundles whose inputs have not changed. A Cache checks each input file only once, so call
// [Cache.NextGeneration] to detect later changes. The zero value is an empty cache. A Cache is not safe for concurrent
// use.
type Cache struct {
	// Dir is the directory in which [Cache.Save] stores bundles for later processes. It may be empty.
	Dir string
	// OnlyDigests makes [File.Bundle] return the digest of the code instead of the code, which avoids reading cached
	// code from disk. Do not call Save if it is set.
	OnlyDigests bool

	// earlier has the bundles inherited through NextGeneration, and used has those that this Cache has returned. Their
	// keys are file names in Dir.
	earlier, used map[string]*cached
	checker       inputChecker
}

// cached is a cache entry: a bundle and its inputs. On disk, it is stored as one line of JSON followed by the code.
type cached struct {
	Inputs   *inputs `json:"inputs"`
	Digest   []byte  `json:"digest"`   // SHA-256 of code; empty if there was nothing to bundle
	Checksum uint32  `json:"checksum"` // CRC-32 of code, to detect a damaged file

	code  []byte // empty if there was nothing to bundle
	saved bool   // whether it is in Cache.Dir
}

// NextGeneration returns a cache for loading the files again. The new cache starts with the bundles that c has used.
func (c *Cache) NextGeneration() *Cache { return &Cache{Dir: c.Dir, earlier: c.used} }

// executableID identifies the running executable. It is part of the cache key, because another version may produce
// different bundles.
var executableID = sync.OnceValue(func() string {
	info, _ := debug.ReadBuildInfo()
	id := fmt.Sprint(info)
	if path, err := os.Executable(); err == nil {
		if stat, err := os.Stat(path); err == nil {
			id += fmt.Sprint(stat.Size())
		}
	}
	return id
})

// bundle implements [File.Bundle] for a file with an absolute path. It reuses a cached bundle whose inputs are
// unchanged, and otherwise builds and caches one. It returns the code, or its digest if c.OnlyDigests is set, and
// whether there was anything to bundle.
func (c *Cache) bundle(f File) ([]byte, bool, error) {
	dir, _ := filepath.EvalSymlinks(filepath.Dir(f.Path)) // if this fails, resolving imports fails too
	key := fmt.Appendf(nil, "%s %q %q %d %s", executableID(), f.Path, dir, f.MaxBundleSize, f.Code)
	name := fmt.Sprintf("%x", sha256.Sum256(key))

	entry := c.find(name)
	if entry == nil || !entry.Inputs.unchanged(f, &c.checker) {
		entry = &cached{Inputs: recordInputs(&f, &c.checker)}
		code, bundled, err := f.bundle()
		if bundled {
			sum := sha256.Sum256(code)
			entry.Digest = sum[:]
		}

		// Do not cache a bundle whose inputs are not all known. __glob marks a dynamic import with a computed path,
		// which esbuild expands without reporting the inputs.
		if err != nil || entry.Inputs.incomplete || bytes.Contains(code, []byte("__glob")) {
			if c.OnlyDigests {
				code = entry.Digest
			}
			return code, bundled, err
		}
		entry.code = code
		entry.Checksum = crc32.ChecksumIEEE(code)
	}

	if c.used == nil {
		c.used = map[string]*cached{}
	}
	c.used[name] = entry

	if c.OnlyDigests {
		return entry.Digest, len(entry.Digest) > 0, nil
	}
	return entry.code, len(entry.code) > 0, nil
}

// find returns the cached bundle with the given name, or nil if it is missing or damaged.
func (c *Cache) find(name string) *cached {
	if entry := cmp.Or(c.used[name], c.earlier[name]); entry != nil {
		return entry
	}
	if c.Dir == "" {
		return nil
	}
	return c.load(name)
}

// load reads a bundle from c.Dir, without its code if c.OnlyDigests is set. It returns nil if the file is missing or
// damaged.
func (c *Cache) load(name string) *cached {
	file, err := os.Open(filepath.Join(c.Dir, name))
	if err != nil {
		return nil
	}
	defer file.Close()

	r := bufio.NewReader(file)
	entry := &cached{saved: true}
	header, _ := r.ReadBytes('\n') // a truncated header fails to unmarshal below
	stat, err := file.Stat()
	if err != nil || json.Unmarshal(header, entry) != nil || entry.Inputs == nil {
		return nil
	}

	if !c.OnlyDigests {
		entry.code = make([]byte, max(stat.Size()-int64(len(header)), 0))
		if _, err := io.ReadFull(r, entry.code); err != nil || entry.Checksum != crc32.ChecksumIEEE(entry.code) {
			return nil
		}
	}
	return entry
}

// Save writes the bundles that c has used to Dir, and removes all other files from Dir. It returns the first error,
// after which it writes nothing more.
func (c *Cache) Save() error {
	c.earlier = nil
	if c.Dir == "" {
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

	if err != nil {
		return err
	}

	for name, entry := range c.used {
		if entry.saved {
			continue
		}
		header, _ := json.Marshal(entry) // these field types always marshal
		data := slices.Concat(header, []byte("\n"), entry.code)
		if err := atomicfile.Write(filepath.Join(c.Dir, name), data, false /* sync */); err != nil {
			return err
		}
		entry.saved = true
	}
	return nil
}
