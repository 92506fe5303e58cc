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
	digest string // see [revision.Digest]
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
		if !reflect.DeepEqual(&hashed.module, m) { // the module is new or has changed
			hashed = hashModule(m)
		}

		hashed.module = *m
		hashed.module.Tags = slices.Clone(m.Tags) // Validate edits them in place
		modules[m.Key()] = hashed
	}

	c.modules = modules
	return modules
}

// hashModule returns the digest and the hash of m. It leaves the field module to the caller.
func hashModule(m *resource.Module) hashedModule {
	data, _ := resource.Encode(m) // a module's field types always marshal
	seed := maphash.MakeSeed()
	hashed := hashedModule{digest: digest(data), seed: seed, hash: maphash.Bytes(seed, data)}
	// The digest must leave out the project, so that declaring a project does not count as an edit of the module.
	if m.Project != "" {
		hashed.digest, _, _ = revisionDigests(m) // only encoding could fail
	}
	return hashed
}
