package ratelimit

import (
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
)

// BenchmarkTotalsOfStarts saves what remains of 14 months with 10 starts a day, each of which has served 1,000 rows.
// It ends on the last day of a month, when two whole months are unsealed.
func BenchmarkTotalsOfStarts(b *testing.B) {
	defer clock.Reset()
	l, path := New(), filepath.Join(b.TempDir(), "totals")
	first := time.Date(time.Now().Year()+1, time.July, 1, 14, 0, 0, 0, time.UTC)
	for day := first; day.Before(first.AddDate(0, 14, 0)); day = day.AddDate(0, 0, 1) {
		if day.Day() > 1 && day.Before(first.AddDate(1, 0, 0)) {
			continue // the size of a sealed month does not depend on its starts
		}
		clock.Set(day)

		for range 10 {
			process := New()
			for row := range 1000 {
				name := "customer-" + strconv.Itoa(row)
				process.Decide(&Claim{Key: NewKey(name), Rule: Months().Rule(100_000), Cost: 200, Pool: UserPool})
				process.AddTotal(Entry{
					Namespace: "default",
					Consumer:  name,
					Quota:     "monthly",
					Window:    "month",
					Count:     "requests",
					Plan:      "gold",
					Limit:     100_000,
					Calendar:  Months(),
				}, Amounts{Used: 200})
			}

			if err := process.Backup(l.Restore); err != nil {
				b.Fatal(err)
			}
		}

		l.totals.sealIfDue()
	}

	sent := 0
	l.emitSnapshot(func(message []byte) error {
		sent += len(message)
		return nil
	})

	var memory runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&memory)
	all, _ := l.Totals("default", clock.Now(), Span{Month: first.Truncate(24 * time.Hour)})
	if len(all) != 1000 || all[0].Used != 200*10 {
		b.Fatal("the totals are incomplete")
	}

	for b.Loop() {
		if err := l.saveTotals(path); err != nil {
			b.Fatal(err)
		}
	}

	file, err := os.Stat(path)
	if err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(float64(memory.HeapAlloc)/1e6, "heap-MB")
	b.ReportMetric(float64(file.Size())/1e6, "file-MB")
	b.ReportMetric(float64(sent)/1e6, "snapshot-MB")
}
