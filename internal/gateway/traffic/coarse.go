package traffic

import (
	"math/bits"
	"slices"
	"time"
)

// coarseCounts are [Counts] with fewer latency buckets: those of [Bounds], and one without an upper bound. Reports show
// them as a histogram, and files of the statistics' format 1 have them.
type coarseCounts [firstBucket + len(Bounds) + 1]uint64

// toCoarse merges the fine latency buckets into those of [Bounds].
func (c *Counts) toCoarse() (out coarseCounts) {
	copy(out[:], c[:firstBucket])
	for bucket, n := range c[firstBucket:] {
		i, _ := slices.BinarySearch(Bounds[:], upperBound(bucket))
		out[firstBucket+i] += n
	}
	return out
}

// toFine spreads the requests of each coarse bucket evenly over its fine ones. [Counts.toCoarse] reverses that exactly.
// In both types, the columns before firstBucket are counters other than latencies.
func (c *coarseCounts) toFine() (out Counts) {
	copy(out[:], c[:firstBucket])
	var lower time.Duration
	for i, upper := range Bounds {
		if n := c[firstBucket+i]; n > 0 {
			out.spreadEvenly(n, lower, upper)
		}
		lower = upper
	}

	out[firstBucket+bucketOf(lower+1)] = c[len(c)-1] // the bucket without an upper bound
	return out
}

// spreadEvenly sets the latency buckets for the durations above lower and up to upper, so that they hold n requests in
// proportion to their widths.
func (c *Counts) spreadEvenly(n uint64, lower, upper time.Duration) {
	density := float64(n) / float64(upper-lower)
	remaining := n
	last := bucketOf(upper)
	for bucket := bucketOf(lower + 1); bucket <= last; bucket++ {
		// above is the number of requests that belong to later buckets, rounded to the nearest.
		above := min(uint64(density*float64(upper-upperBound(bucket))+.5), remaining)
		c[firstBucket+bucket] = remaining - above
		remaining = above
	}
}

// upgradeFrame converts the data of a frame from format 1, and reports whether it is valid. In that format, a record
// has the difference between its series ID and the previous one, a bit mask of the columns that are not zero, and
// their values.
func (w *recordWriter) upgradeFrame(f *frame) bool {
	r := recordReader{rest: f.Data}
	for len(r.rest) > 0 {
		var c coarseCounts
		r.id += uint32(r.readUvarint())
		mask := r.readUvarint()
		if mask>>len(c) != 0 { // it names a column that does not exist
			return false
		}

		for ; mask != 0; mask &= mask - 1 { // each round clears the lowest bit
			c[bits.TrailingZeros64(mask)] = r.readUvarint()
		}

		fine := c.toFine()
		w.write(r.id, &fine)
	}
	f.Data = w.finish()
	return !r.damaged
}
