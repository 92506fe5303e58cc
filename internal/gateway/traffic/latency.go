package traffic

import (
	"sort"
	"time"
)

// The latency buckets cover 1 µs to 10,000 s. The first and the last also count what is outside that range.
const (
	decades     = 10
	perDecade   = 16
	bucketCount = decades * perDecade
)

// firstDecade has the upper bounds of the first buckets. The later ones are these times a power of ten. They include
// all of [Bounds], and are part of the file format and of the messages between nodes.
var firstDecade = [...]time.Duration{
	1150, 1350, 1580, 1840, 2150, 2500, 2870, 3300, 3800, 4350, 5000, 5750, 6600, 7600, 8700, 10_000,
}

var powersOfTen = [...]int64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9}

// upperBound returns the upper bound of a bucket, or for -1 the lower bound of the first.
func upperBound(bucket int) time.Duration {
	if bucket < 0 {
		return time.Microsecond
	}
	return time.Duration(int64(firstDecade[bucket%perDecade]) * powersOfTen[bucket/perDecade])
}

func bucketOf(took time.Duration) int {
	return sort.Search(bucketCount-1, func(i int) bool { return took <= upperBound(i) })
}

// quantile estimates the latency at the quantile q, such as 0.95. It returns the harmonic mean of the bounds of that
// latency's bucket, which is within 8% of both.
func (c *Counts) quantile(q float64) time.Duration {
	rank := q * float64(sum(c[firstBucket:]))
	for i, n := range c[firstBucket:] {
		rank -= float64(n)
		if n > 0 && rank <= 0 {
			lower := float64(upperBound(i - 1))
			upper := float64(upperBound(i))
			return time.Duration(2 * lower * upper / (lower + upper))
		}
	}
	return 0
}
