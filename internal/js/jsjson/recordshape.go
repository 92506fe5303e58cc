package jsjson

import (
	"slices"
	"strings"
)

const (
	maxShapeKeyLength = 64   // length in bytes of the longest key in a shape
	maxShapeKeys      = 4096 // keys in all the shapes that a Codec caches
	maxAssigned       = 24   // values that a script can assign to a record before it becomes an ordinary object
)

// shape is the immutable list of keys that similar records share. A record is a parsed JSON object that keeps its
// source text. The slot of a key says where its value is: in that text, or among the values that the script has
// assigned.
type shape struct {
	keys       []string
	slots      []int          // for each key, its index in the text, or ^i for the record's i-th assigned value
	indexByKey map[string]int // index of each key plus one; nil for few keys
	unchanged  bool           // whether the keys and values are exactly those of the text
}

// IsRecordKey reports whether a record can have key. Such a key needs no escaping and has no special meaning or order.
func IsRecordKey(key string) bool {
	if len(key) > maxShapeKeyLength || key == "__proto__" || key == "toJSON" {
		return false
	}
	return plainASCIIEnd(key, 0) == len(key) && arrayIndex(key) < 0
}

// find returns the index of key, or -1.
func (s *shape) find(key string) int {
	if s.indexByKey != nil {
		return s.indexByKey[key] - 1
	}
	return slices.Index(s.keys, key)
}

// slotInText returns the slot of a key whose value is in the record's text.
func (s *shape) slotInText(key string) (slot int, ok bool) {
	i := s.find(key)
	if i < 0 || s.slots[i] < 0 {
		return 0, false
	}
	return s.slots[i], true
}

// shapeCache holds a Codec's recent shapes. Shapes do not point to each other, so a record that a script keeps retains
// only its own.
type shapeCache struct {
	parsed  map[string]*shape // by signature; nil if a record cannot have those keys
	derived map[shapeChange]*shape
	layouts map[rowChange]*rowLayout
	size    int // keys in all the maps
}

// shapeChange describes how one shape derives from another.
type shapeChange struct {
	from *shape
	key  string
	slot int // the new slot of key, which is negative, or 0 to keep its slot
	edit shapeEdit
}

type shapeEdit int

const (
	assignKey  shapeEdit = iota // keep the key's position, or append it
	prependKey                  // make it the first key
	deleteKey
)

// newShape returns a shape, and makes room for it in the cache: a full cache is emptied.
func (c *shapeCache) newShape(keys []string, slots []int) *shape {
	if c.parsed == nil || c.size+len(keys) >= maxShapeKeys {
		*c = shapeCache{
			parsed:  map[string]*shape{},
			derived: map[shapeChange]*shape{},
			layouts: map[rowChange]*rowLayout{},
		}
	}
	c.size += len(keys) + 1

	s := &shape{keys: keys, slots: slots}
	if len(keys) > fewMembers {
		s.indexByKey = make(map[string]int, len(keys))
		for i, key := range keys {
			s.indexByKey[key] = i + 1
		}
	}
	return s
}

// forSignature returns the shape for a signature, which is the keys of an object with a quote before each, as in
// "id"name. It returns nil if a record cannot have these keys, for example because one occurs twice.
func (c *shapeCache) forSignature(signature []byte) *shape {
	if s, ok := c.parsed[string(signature)]; ok {
		return s
	}

	text := string(signature)
	keys := strings.Split(text, `"`)[1:]
	s := c.newShape(keys, make([]int, len(keys)))
	s.unchanged = true
	for i, key := range keys {
		s.slots[i] = i
		if !IsRecordKey(key) || s.find(key) != i {
			s = nil
			break
		}
	}
	c.parsed[text] = s
	return s
}

// derive returns the shape that results from assigning, prepending or deleting a key. The result is cached.
func (c *shapeCache) derive(change shapeChange) *shape {
	if s := c.derived[change]; s != nil {
		return s
	}

	change.key = strings.Clone(change.key) // it may be a slice of a long string
	keys := slices.Clone(change.from.keys)
	slots := slices.Clone(change.from.slots)

	// Take the key out, and then insert it again unless it is deleted.
	pos := change.from.find(change.key)
	slot := change.slot
	if pos < 0 {
		pos = len(keys)
	} else {
		if slot == 0 { // keep the key's value
			slot = slots[pos]
		}
		keys = slices.Delete(keys, pos, pos+1)
		slots = slices.Delete(slots, pos, pos+1)
	}

	if change.edit == prependKey {
		pos = 0
	}
	if change.edit != deleteKey {
		keys = slices.Insert(keys, pos, change.key)
		slots = slices.Insert(slots, pos, slot)
	}

	s := c.newShape(keys, slots)
	c.derived[change] = s
	return s
}
