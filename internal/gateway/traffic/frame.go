package traffic

import (
	"bytes"
	"encoding/binary"
	"math/bits"
)

// frame has the counts of all active series in one interval. It is immutable.
//
// Data has a record for each series, in the order of their IDs: the distance to the previous ID, a bit mask of the
// columns that are not zero, and their values, all as varints.
type frame struct {
	Start, Width int64 // in Unix seconds; Start is a multiple of Width
	Data         []byte
}

func (f frame) end() int64 { return f.Start + f.Width }

// frameOverhead is the memory that a frame takes beside its data, with room for the growth of the list.
const frameOverhead = 80

func (f frame) size() int { return cap(f.Data) + frameOverhead }

type reader struct {
	rest    []byte
	id      uint32
	mask    uint32 // of the values that have not been read
	damaged bool
}

func (r *reader) number() uint64 {
	if len(r.rest) > 0 && r.rest[0] < 0x80 {
		n := r.rest[0]
		r.rest = r.rest[1:]
		return uint64(n)
	}
	n, size := binary.Uvarint(r.rest)
	if size <= 0 {
		r.rest, r.damaged = nil, true
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

// next moves to the next record, and reports whether there is one.
func (r *reader) next() bool {
	for ; r.mask != 0; r.mask &= r.mask - 1 {
		r.number()
	}
	if len(r.rest) == 0 {
		return false
	}
	r.id += uint32(r.number())
	r.mask = uint32(r.number())
	r.damaged = r.damaged || r.mask>>columns != 0
	return !r.damaged
}

// addTo adds the current record to c.
func (r *reader) addTo(c *Counts) {
	for ; r.mask != 0; r.mask &= r.mask - 1 {
		c[bits.TrailingZeros32(r.mask)] += r.number()
	}
}

// writer encodes the records of a frame. Its buffer is reused.
type writer struct {
	data []byte
	id   uint32
}

// write appends a record, unless it is empty. IDs must not decrease.
func (w *writer) write(id uint32, c *Counts) {
	var mask uint32
	for i, n := range c {
		if n != 0 {
			mask |= 1 << i
		}
	}
	if mask == 0 {
		return
	}
	w.data = binary.AppendUvarint(binary.AppendUvarint(w.data, uint64(id-w.id)), uint64(mask))
	for w.id = id; mask != 0; mask &= mask - 1 {
		w.data = binary.AppendUvarint(w.data, c[bits.TrailingZeros32(mask)])
	}
}

// finish returns the records, and resets the writer.
func (w *writer) finish() []byte {
	data := bytes.Clone(w.data)
	w.data, w.id = w.data[:0], 0
	return data
}

// merge returns the records of the sum of frames.
func (w *writer) merge(frames []frame) []byte {
	if len(frames) == 1 {
		return frames[0].Data
	}
	readers := make([]reader, 0, len(frames))
	for _, f := range frames {
		if r := (reader{rest: f.Data}); r.next() {
			readers = append(readers, r)
		}
	}
	for len(readers) > 0 {
		id := readers[0].id
		for i := range readers {
			id = min(id, readers[i].id)
		}
		var c Counts
		for i := len(readers) - 1; i >= 0; i-- {
			if r := &readers[i]; r.id == id {
				if r.addTo(&c); !r.next() {
					*r, readers = readers[len(readers)-1], readers[:len(readers)-1]
				}
			}
		}
		w.write(id, &c)
	}
	return w.finish()
}
