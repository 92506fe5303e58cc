package change

import (
	"hash/maphash"
	"reflect"
	"slices"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// ModuleCache holds the hashes of the modules of the last [Writer.LoadFiles], so that a reload does not encode
// unchanged code. The zero value is an empty cache. It is safe for concurrent use.
type ModuleCache struct {
	mu      sync.Mutex
	modules map[resource.Key]hashedModule
}

type hashedModule struct {
	module resource.Module
	digest string // see [edition.Digest]
	seed   maphash.Seed
	hash   uint64 // of the encoding, to compare it with the stored one
}

// hashModules returns the hashes of the listed modules, which must have been validated. They replace the content of the
// cache, so that it forgets all other modules. A nil cache returns nil.
func (c *ModuleCache) hashModules(listed []Listed) map[resource.Key]hashedModule {
	if c == nil {
		return nil
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	modules := map[resource.Key]hashedModule{}
	for _, entry := range listed {
		m, ok := entry.Object.(*resource.Module)
		if !ok {
			continue
		}

		hashed := c.modules[m.Key()]
		if !reflect.DeepEqual(&hashed.module, m) {
			// The module is new or has changed, so hash it again.
			data, _ := resource.Encode(m) // a module's field types always marshal
			hashed.digest = digest(data)
			hashed.seed = maphash.MakeSeed()
			// The digest must leave out the project, so that declaring a project does not count as an edit of the
			// module.
			if m.Project != "" {
				hashed.digest, _, _ = editionDigests(m)
			}
			hashed.hash = maphash.Bytes(hashed.seed, data)
		}

		hashed.module = *m
		hashed.module.Tags = slices.Clone(m.Tags) // Validate edits them in place
		modules[m.Key()] = hashed
	}

	c.modules = modules
	return modules
}
