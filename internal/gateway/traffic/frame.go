package traffic

import (
	"bytes"
	"encoding/binary"
	"math"
)

// frame has the counts of all active series in one interval. It is immutable.
//
// Data has a record for each series, in the order of their IDs: the distance to the previous ID, its columns, and 0,
// all as varints. Among the columns, 2n is the value n, and 2n+1 skips n columns that are zero.
type frame struct {
	Start, Width int64 // in Unix seconds; Start is a multiple of Width
	Data         []byte
}

func (f frame) end() int64 { return f.Start + f.Width }

// frameOverhead is the memory that a frame takes beside its data, with room for the growth of the list.
const frameOverhead = 80

func (f frame) size() int { return cap(f.Data) + frameOverhead }

// recordReader decodes the records of a frame.
type recordReader struct {
	rest     []byte
	id       uint32
	inRecord bool // the columns of the current record come next
	damaged  bool
}

func (r *recordReader) readUvarint() uint64 {
	if len(r.rest) > 0 && r.rest[0] < 0x80 { // the common case of one byte
		n := r.rest[0]
		r.rest = r.rest[1:]
		return uint64(n)
	}

	n, size := binary.Uvarint(r.rest)
	if size <= 0 {
		r.rest = nil
		r.damaged = true
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

// next moves to the next record, and reports whether there is one.
func (r *recordReader) next() bool {
	for r.inRecord { // skips the rest of the current record
		r.inRecord = r.readUvarint() != 0
	}

	if len(r.rest) == 0 {
		return false
	}
	r.id += uint32(r.readUvarint())
	r.inRecord = true
	return !r.damaged
}

// addTo adds the current record to c. It marks the reader as damaged if the record has too many columns.
func (r *recordReader) addTo(c *Counts) {
	var column uint64
	for r.inRecord {
		n := r.readUvarint()
		switch {
		case n == 0:
			r.inRecord = false
		case column >= columnCount:
			r.rest = nil
			r.damaged = true
		case n&1 != 0: // a run of columns that are zero
			column += n >> 1
		default:
			c[column] += n >> 1
			column++
		}
	}
}

// recordWriter encodes the records of a frame. Its buffer is reused.
type recordWriter struct {
	data []byte
	id   uint32
}

// write appends a record, unless it is empty. IDs must not decrease.
func (w *recordWriter) write(id uint32, c *Counts) {
	next := 0 // the column after the last one written
	for i, n := range c[:] {
		if n == 0 {
			continue
		}

		if next == 0 { // this is the first column, so begin the record
			w.data = binary.AppendUvarint(w.data, uint64(id-w.id))
			w.id = id
		}
		if i > next {
			w.data = binary.AppendUvarint(w.data, uint64(i-next)<<1|1) // skip the columns that are zero
		}
		w.data = binary.AppendUvarint(w.data, min(n, math.MaxInt64)<<1)
		next = i + 1
	}

	if next > 0 {
		w.data = append(w.data, 0) // ends the record
	}
}

// finish returns the records, and resets the writer.
func (w *recordWriter) finish() []byte {
	data := bytes.Clone(w.data)
	w.data = w.data[:0]
	w.id = 0
	return data
}

// merge returns the records of the sum of frames.
func (w *recordWriter) merge(frames []frame) []byte {
	if len(frames) == 1 {
		return frames[0].Data
	}

	readers := make([]recordReader, 0, len(frames))
	for _, f := range frames {
		if r := (recordReader{rest: f.Data}); r.next() {
			readers = append(readers, r)
		}
	}

	// Each round sums the records with the lowest ID.
	for len(readers) > 0 {
		id := lowestID(readers)
		var sum Counts
		for i := len(readers) - 1; i >= 0; i-- {
			r := &readers[i]
			if r.id != id {
				continue
			}

			r.addTo(&sum)
			if !r.next() {
				// Remove the exhausted reader. The last one, which this round has already visited, takes its place.
				*r = readers[len(readers)-1]
				readers = readers[:len(readers)-1]
			}
		}
		w.write(id, &sum)
	}
	return w.finish()
}

// lowestID returns the lowest ID among the current records of readers, of which there is at least one.
func lowestID(readers []recordReader) uint32 {
	id := readers[0].id
	for i := range readers {
		id = min(id, readers[i].id)
	}
	return id
}
