package change

import (
	"hash/maphash"
	"reflect"
	"slices"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// ModuleCache has the hashes of the modules of the last [Writer.Load], so that a reload does not encode unchanged code.
// The zero value is empty. It is safe for concurrent use.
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

// hash returns the hashes of the listed modules, which have been validated, and forgets all others.
func (c *ModuleCache) hash(listed []Listed) map[resource.Key]hashedModule {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	modules := map[resource.Key]hashedModule{}
	for _, one := range listed {
		m, ok := one.Object.(*resource.Module)
		if !ok {
			continue
		}
		h := c.modules[m.Key()]
		if !reflect.DeepEqual(&h.module, m) {
			data, _ := resource.Encode(m) // a module's field types always marshal
			h.digest, h.seed = digest(data), maphash.MakeSeed()
			if m.Project != "" {
				h.digest, _, _ = digests(m)
			}
			h.hash = maphash.Bytes(h.seed, data)
		}
		h.module = *m
		h.module.Tags = slices.Clone(m.Tags) // Validate edits them in place
		modules[m.Key()] = h
	}
	c.modules = modules
	return modules
}
