package ratelimit

import (
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"testing"
	"time"
)

// BenchmarkTotalsOfStarts saves what remains of a month with 10 starts a day, each of which has served 1,000 rows.
func BenchmarkTotalsOfStarts(b *testing.B) {
	const starts, rows = 300, 1000
	calendar, _ := LoadCalendar("month", "")
	l, now, path := New(), time.Now(), filepath.Join(b.TempDir(), "totals")
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	for range starts {
		process := New()
		for row := range rows {
			process.AddTotal(Entry{
				Namespace: "default", Account: Account{Consumer: "customer-" + strconv.Itoa(row)},
				Item: Item{Quota: "monthly", Window: "month", Count: "requests"},
				Plan: "gold", Limit: 100_000, Calendar: calendar,
			}, Amounts{Used: 200})
		}
		if err := process.Backup(l.Restore); err != nil {
			b.Fatal(err)
		}
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	if all, _ := l.Totals("default", now, Span{}); len(all) != rows || all[0].Used != 200*starts {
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
	b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/1e6, "heap-MB")
	b.ReportMetric(float64(file.Size())/1e6, "file-MB")
}
