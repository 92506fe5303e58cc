// Package benchtest compares a benchmark with a reference in one run, because figures from different runs mean little
// on a shared machine.
package benchtest

import (
	"testing"
	"time"
)

// batch is how many calls are timed together.
const batch = 20

// Compare runs ours and reference in turns. It reports the real time that each takes per call, in nanoseconds, and
// their ratio and difference.
func Compare(b *testing.B, ours, reference func()) {
	b.Helper()
	var oursTotal, referenceTotal time.Duration
	n := 0
	for b.Loop() {
		oursTotal += timed(ours)
		referenceTotal += timed(reference)
		n += batch
	}

	b.ReportMetric(0, "ns/op") // suppresses the default metric, which is for both together
	b.ReportMetric(float64(oursTotal)/float64(n), "ns/ours")
	b.ReportMetric(float64(referenceTotal)/float64(n), "ns/reference")
	b.ReportMetric(float64(oursTotal)/float64(referenceTotal), "times")
	b.ReportMetric(float64(oursTotal-referenceTotal)/float64(n), "ns/more")
}

func timed(f func()) time.Duration {
	start := time.Now()
	for range batch {
		f()
	}
	return time.Since(start)
}
