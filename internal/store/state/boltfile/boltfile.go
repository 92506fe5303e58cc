// Package boltfile verifies the pages of a bbolt file without bbolt.
//
// bbolt trusts its files. On a damaged one it can read unmapped memory or panic, even in its own goroutines, where
// the caller cannot recover. [Check] walks the same pages with bounds checks, so that a damaged file is an error
// rather than a crash.
//
// It does not interpret keys or values, repair the file or lock it. The caller must prevent concurrent writes.
package boltfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"os"
)

// Report describes a valid file.
type Report struct {
	// Size is the file size in bytes.
	Size int64
	// Used is the total size in bytes of the pages in use. The rest of the file is free space.
	Used int64
}

// The layout of a bbolt file, version 2. Numbers have the byte order of the machine.
const (
	headerSize  = 16 // id u64, flags u16, count u16, overflow u32
	elementSize = 16
	magic       = 0xED0CDAED
	version     = 2

	flagBranch = 0x01
	flagLeaf   = 0x02
	flagMeta   = 0x04

	leafBucket = 0x01 // the flag of a leaf element whose value is a bucket
	maxDepth   = 64
	maxPage    = 1 << 30 // the size of a page with its overflow

	minPageSize = 512
	maxPageSize = 1 << 20
)

type page struct {
	id       uint64
	flags    uint16
	count    int
	overflow uint64
	data     []byte // the whole page with its overflow
}

type checker struct {
	r         io.ReaderAt
	size      int64
	pageSize  int64
	highWater uint64   // high-water mark: all valid page IDs are lower
	seen      []uint64 // a bit set of the pages that were visited
	used      int64
}

// Check verifies the file at path. A missing or empty file is valid.
func Check(path string) (Report, error) {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return Report{}, nil
	}
	if err != nil {
		return Report{}, err
	}
	defer f.Close()

	info, err := f.Stat()
	if err != nil {
		return Report{}, err
	}
	return check(f, info.Size())
}

// check verifies a file of the given size.
func check(r io.ReaderAt, size int64) (Report, error) {
	if size == 0 {
		return Report{}, nil
	}

	c := &checker{r: r, size: size}
	root, err := c.readMeta()
	if err != nil {
		return Report{}, err
	}
	if c.highWater > uint64(size/c.pageSize) {
		return Report{}, fmt.Errorf("the file is truncated: %d bytes for %d pages", size, c.highWater)
	}

	c.seen = make([]uint64, c.highWater/64+1)
	c.used = 2 * c.pageSize                                // the two meta pages
	if err := c.checkTree(root, nil, nil, 0); err != nil { // no bounds on the keys
		return Report{}, err
	}
	return Report{Size: size, Used: c.used}, nil
}

// metaPage is what the check needs of a meta page.
type metaPage struct {
	pageSize              int64
	root, highWater, txID uint64
}

// readMeta reads the newer of the valid meta pages. It sets c.pageSize and c.highWater, and returns the root page's ID.
func (c *checker) readMeta() (root uint64, err error) {
	var newest *metaPage
	// The second meta page starts at an offset equal to the page size, which only the meta pages record. The first one
	// may be damaged, so try every possible page size.
	for _, offset := range c.metaOffsets() {
		meta := c.readMetaAt(offset)
		if meta == nil {
			continue
		}
		if newest == nil || (meta.pageSize == newest.pageSize && meta.txID >= newest.txID) {
			newest = meta
		}
	}
	if newest == nil {
		return 0, errors.New("it is not a database, or both of its meta pages are damaged")
	}

	c.pageSize = newest.pageSize
	c.highWater = newest.highWater
	return newest.root, nil
}

// readMetaAt returns the meta page at an offset, or nil if no valid one can be read there.
func (c *checker) readMetaAt(offset int64) *metaPage {
	// The offsets of the fields in a meta page, after its header. The checksum covers the bytes before it.
	const (
		magicAt     = 0
		versionAt   = 4
		pageSizeAt  = 8
		rootAt      = 16
		highWaterAt = 40
		txIDAt      = 48
		checksumAt  = 56
		metaSize    = 64
	)
	buf := make([]byte, headerSize+metaSize)
	if _, err := c.r.ReadAt(buf, offset); err != nil {
		return nil
	}

	data := buf[headerSize:]
	sum := fnv.New64a()
	sum.Write(data[:checksumAt])
	knownFormat := byteOrder.Uint32(data[magicAt:]) == magic && byteOrder.Uint32(data[versionAt:]) == version
	if !knownFormat || byteOrder.Uint64(data[checksumAt:]) != sum.Sum64() {
		return nil
	}

	pageSize := int64(byteOrder.Uint32(data[pageSizeAt:]))
	plausibleSize := pageSize >= minPageSize && pageSize <= maxPageSize
	wellPlaced := offset == 0 || offset == pageSize
	if !plausibleSize || !wellPlaced {
		return nil
	}
	return &metaPage{
		pageSize:  pageSize,
		root:      byteOrder.Uint64(data[rootAt:]),
		highWater: byteOrder.Uint64(data[highWaterAt:]),
		txID:      byteOrder.Uint64(data[txIDAt:]),
	}
}

// metaOffsets returns the possible offsets of meta pages: page 0, and page 1 for every page size.
func (c *checker) metaOffsets() []int64 {
	offsets := []int64{0}
	for size := int64(minPageSize); size <= maxPageSize && size < c.size; size *= 2 {
		offsets = append(offsets, size)
	}
	return offsets
}

var byteOrder = binary.NativeEndian

// readPage reads a page with its overflow, the following pages that continue it, and marks them all as seen.
func (c *checker) readPage(id uint64) (*page, error) {
	if id < 2 || id >= c.highWater { // pages 0 and 1 are the meta pages
		return nil, fmt.Errorf("page %d is outside of the file", id)
	}

	header := make([]byte, headerSize)
	if _, err := c.r.ReadAt(header, int64(id)*c.pageSize); err != nil {
		return nil, fmt.Errorf("page %d: %w", id, err)
	}

	p := &page{
		id:       byteOrder.Uint64(header),
		flags:    byteOrder.Uint16(header[8:]),
		count:    int(byteOrder.Uint16(header[10:])),
		overflow: uint64(byteOrder.Uint32(header[12:])),
	}
	switch {
	case p.id != id:
		return nil, fmt.Errorf("page %d says that it is page %d", id, p.id)
	case p.flags != flagBranch && p.flags != flagLeaf:
		return nil, fmt.Errorf("page %d has the unexpected type %#x", id, p.flags)
	case p.overflow >= c.highWater || id+p.overflow >= c.highWater:
		return nil, fmt.Errorf("page %d reaches beyond the file", id)
	}

	if err := c.markSeen(id, id+p.overflow); err != nil {
		return nil, err
	}

	size := (int64(p.overflow) + 1) * c.pageSize
	c.used += size
	if size > maxPage {
		return nil, fmt.Errorf("page %d is too large", id)
	}

	p.data = make([]byte, size)
	if _, err := c.r.ReadAt(p.data, int64(id)*c.pageSize); err != nil {
		return nil, fmt.Errorf("page %d: %w", id, err)
	}
	if headerSize+p.count*elementSize > len(p.data) {
		return nil, fmt.Errorf("page %d has too many elements", id)
	}
	return p, nil
}

// markSeen adds the pages from first to last, inclusive, to c.seen. It fails if one of them is there already.
func (c *checker) markSeen(first, last uint64) error {
	for id := first; id <= last; id++ {
		word, bit := id/64, uint64(1)<<(id%64)
		if c.seen[word]&bit != 0 {
			return fmt.Errorf("page %d is used twice", id)
		}
		c.seen[word] |= bit
	}
	return nil
}

// checkTree verifies the subtree rooted at page id. Its keys must be sorted and lie in the range [low, high), where nil
// means no bound.
func (c *checker) checkTree(id uint64, low, high []byte, depth int) error {
	if depth > maxDepth {
		return fmt.Errorf("page %d is nested too deeply", id)
	}

	p, err := c.readPage(id)
	if err != nil {
		return err
	}
	if p.flags == flagBranch {
		return c.checkBranch(p, low, high, depth)
	}
	return c.checkLeaf(p, id, low, high, depth)
}

// checkBranch verifies a branch page and the subtrees below it, like [checker.checkTree].
func (c *checker) checkBranch(p *page, low, high []byte, depth int) error {
	if p.count == 0 {
		return fmt.Errorf("page %d is an empty branch", p.id)
	}

	keys := make([][]byte, p.count)
	children := make([]uint64, p.count)
	for i := range p.count {
		// A branch element has the key's position and size, and the child's page ID.
		at := headerSize + i*elementSize
		pos := byteOrder.Uint32(p.data[at:])
		keySize := byteOrder.Uint32(p.data[at+4:])
		children[i] = byteOrder.Uint64(p.data[at+8:])

		key, err := p.slice(at, pos, keySize)
		if err != nil {
			return err
		}
		if i > 0 && bytes.Compare(keys[i-1], key) >= 0 {
			return fmt.Errorf("page %d: keys are out of order", p.id)
		}
		keys[i] = bytes.Clone(key)
	}

	startsTooLow := low != nil && bytes.Compare(keys[0], low) < 0
	endsTooHigh := high != nil && bytes.Compare(keys[p.count-1], high) >= 0
	if startsTooLow || endsTooHigh {
		return fmt.Errorf("page %d: keys are out of bounds", p.id)
	}

	p.data = nil // release the page's memory before recursing
	for i := range keys {
		childHigh := high
		if i+1 < len(keys) {
			childHigh = keys[i+1]
		}
		if err := c.checkTree(children[i], keys[i], childHigh, depth+1); err != nil {
			return err
		}
	}
	return nil
}

// checkLeaf verifies a leaf page and the buckets in it, like [checker.checkTree]. id names the page in errors.
func (c *checker) checkLeaf(p *page, id uint64, low, high []byte, depth int) error {
	var previous []byte
	for i := range p.count {
		// A leaf element has flags, the key's position and size, and the size of the value, which follows the key.
		at := headerSize + i*elementSize
		flags := byteOrder.Uint32(p.data[at:])
		pos := byteOrder.Uint32(p.data[at+4:])
		keySize := byteOrder.Uint32(p.data[at+8:])
		valueSize := byteOrder.Uint32(p.data[at+12:])

		key, err := p.slice(at, pos, keySize)
		if err != nil {
			return err
		}
		value, err := p.slice(at, pos+keySize, valueSize)
		if err != nil || pos+keySize < pos { // the second test catches an overflow
			return fmt.Errorf("page %d: a value is outside of its page", id)
		}

		notAscending := i > 0 && bytes.Compare(previous, key) >= 0
		tooLow := low != nil && bytes.Compare(key, low) < 0
		tooHigh := high != nil && bytes.Compare(key, high) >= 0
		if notAscending || tooLow || tooHigh {
			return fmt.Errorf("page %d: keys are out of order", id)
		}
		previous = key

		switch flags {
		case 0: // an ordinary value
		case leafBucket:
			if err := c.checkBucket(id, value, depth); err != nil {
				return err
			}
		default:
			return fmt.Errorf("page %d: an element has the unexpected type %#x", id, flags)
		}
	}
	return nil
}

// checkBucket verifies a nested bucket, which is either a separate tree or a single page stored inline in value. id is
// the page that holds value.
func (c *checker) checkBucket(id uint64, value []byte, depth int) error {
	const bucketHeaderSize = 16
	if len(value) < bucketHeaderSize {
		return fmt.Errorf("page %d: a bucket is truncated", id)
	}

	// A bucket's header begins with the ID of its root page. That is 0 for an inline bucket.
	root := byteOrder.Uint64(value)
	if root != 0 {
		return c.checkTree(root, nil, nil, depth+1)
	}

	inline := value[bucketHeaderSize:]
	if len(inline) < headerSize {
		return fmt.Errorf("page %d: a bucket is truncated", id)
	}

	p := &page{id: id, flags: byteOrder.Uint16(inline[8:]), count: int(byteOrder.Uint16(inline[10:])), data: inline}
	if p.flags != flagLeaf || headerSize+p.count*elementSize > len(inline) || depth > maxDepth {
		return fmt.Errorf("page %d: a bucket inside of it is damaged", id)
	}
	return c.checkLeaf(p, id, nil, nil, depth+1)
}

// slice returns p.data[element+pos:][:size], or an error if that is out of bounds. element is the offset of an
// element's header, to which bbolt's pos field is relative.
func (p *page) slice(element int, pos, size uint32) ([]byte, error) {
	start := uint64(element) + uint64(pos)
	if start+uint64(size) > uint64(len(p.data)) {
		return nil, fmt.Errorf("page %d: an element is outside of its page", p.id)
	}
	return p.data[start : start+uint64(size)], nil
}
