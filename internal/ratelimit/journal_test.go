package ratelimit

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
)

// startKeeping returns a limiter that keeps its counts at a path, and the function that stops it in good order.
func startKeeping(t *testing.T, path string) (l *Limiter, stop func()) {
	l = New()
	keep := l.Keep(path, zap.NewNop)
	ctx, cancel := context.WithCancel(t.Context())
	var keeping sync.WaitGroup
	keeping.Go(func() { keep(ctx) })

	stop = func() {
		cancel()
		keeping.Wait()
	}
	t.Cleanup(stop)
	return l, stop
}

// copyAsIfKilled returns the path of a copy of the files, as a crash would leave them now.
func copyAsIfKilled(t *testing.T, path string) string {
	t.Helper()
	synctest.Wait()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(filepath.Dir(path))); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, filepath.Base(path))
}

func journalFiles(path string) []string {
	files, _ := filepath.Glob(path + journalInfix + "*") // the pattern is valid
	return files
}

func claimOf(consumer string) *Claim {
	return &Claim{Key: NewKey(consumer), Rule: Months().Rule(MaxLimit), Cost: 1, Pool: UserPool}
}

// serveRequests counts and bills requests of a consumer, as the policy does.
func serveRequests(l *Limiter, consumer string, n int) {
	for range n {
		l.Decide(claimOf(consumer))
		l.AddTotal(quotaEntry(Account{Consumer: consumer}, Months()), Amounts{Used: 1})
	}
}

func wantRequestsOfAda(t *testing.T, l *Limiter, counted, billed int64) {
	t.Helper()
	claim := claimOf("ada")
	claim.Mode = ModePeek
	if got := l.Decide(claim).Used; got != counted {
		t.Errorf("the counter has %d requests, want %d", got, counted)
	}
	wantTotals(t, l, false, map[string]int64{"ada": billed})
}

func TestCrashLosesAtMostASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "limits")

		// The crashes come before the first save, at the moment of a save, and after one.
		var served int64
		for _, uptime := range []time.Duration{0, 0, saveInterval - journalInterval, saveInterval + 5*time.Second} {
			l, _ := startKeeping(t, path)
			serveRequests(l, "ada", 2)
			time.Sleep(uptime)
			serveRequests(l, "ada", 3)
			served += 5
			time.Sleep(journalInterval)

			path = copyAsIfKilled(t, path)
			restarted := New()
			restarted.Keep(path, zap.NewNop)
			wantRequestsOfAda(t, restarted, served, served)
		}
	})
}

func TestCrashKeepsRefundsAndModels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "limits")
		l, _ := startKeeping(t, path)
		serveRequests(l, "ada", 1)
		inProgress := l.Decide(claimOf("ada"))
		time.Sleep(journalInterval)
		synctest.Wait()

		l.Refund(inProgress.Receipt)
		l.AddTokens(ModelEntry("b", Account{Consumer: "bob"}, "", "m"), Amounts{Input: 7})
		time.Sleep(journalInterval)

		restarted := New()
		restarted.Keep(copyAsIfKilled(t, path), zap.NewNop)
		wantRequestsOfAda(t, restarted, 1, 1)
		if got := restarted.Usage("b", "bob", false); len(got) != 1 || got[0] != (ModelUsage{Model: "m", Input: 7}) {
			t.Errorf("bob has used %+v, want 7 input tokens of m", got)
		}
	})
}

// A damaged total would spread to all nodes, so the record that a power failure has torn must not count.
func TestTornJournal(t *testing.T) {
	for name, tear := range map[string]func([]byte) []byte{
		"cut off": func(data []byte) []byte { return data[:len(data)-1] },
		"garbled": func(data []byte) []byte { return append(data[:len(data)-6], 99, 0, 0, 0, 0, 0) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				path := filepath.Join(t.TempDir(), "limits")
				l, _ := startKeeping(t, path)
				for range 2 {
					serveRequests(l, "ada", 1)
					time.Sleep(journalInterval)
					synctest.Wait()
				}

				path = copyAsIfKilled(t, path)
				file := journalFiles(path)[0]
				data, err := os.ReadFile(file)
				if err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(file, tear(data), 0o600); err != nil {
					t.Fatal(err)
				}

				restarted := New()
				restarted.Keep(path, zap.NewNop)
				wantRequestsOfAda(t, restarted, 2, 1) // the last record is that of the total
			})
		})
	}
}

func TestJournalStaysShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "limits")
		wantNoJournal := func(when string) {
			t.Helper()
			synctest.Wait()
			if files := journalFiles(path); len(files) > 0 {
				t.Errorf("%s, the journal has %q, want no file", when, files)
			}
		}

		l, _ := startKeeping(t, path)
		l.Take(NewKey("short"), NewRule(10, 0, time.Minute))
		time.Sleep(journalInterval)
		wantNoJournal("without quotas")

		serveRequests(l, "ada", 1)
		time.Sleep(journalInterval)
		path = copyAsIfKilled(t, path)
		l, stop := startKeeping(t, path)
		time.Sleep(saveInterval)
		wantNoJournal("a minute after a crash")

		serveRequests(l, "ada", 1)
		time.Sleep(journalInterval)
		stop()
		wantNoJournal("after a shutdown")

		restarted := New()
		restarted.Keep(path, zap.NewNop)
		wantRequestsOfAda(t, restarted, 2, 2)
	})
}

// BenchmarkJournal writes the journal of one second, in which some of 100,000 consumers have sent requests.
func BenchmarkJournal(b *testing.B) {
	names := clientNames()
	for _, busy := range []int{0, 100, 10_000, many} {
		b.Run(strconv.Itoa(busy), func(b *testing.B) {
			l := New()
			for _, name := range names {
				serveRequests(l, name, 1)
			}
			l.hasJournal.Store(true)
			j := &journal{prefix: filepath.Join(b.TempDir(), "journal")}
			defer j.closeFile()

			for b.Loop() {
				b.StopTimer()
				for _, name := range names[:busy] {
					serveRequests(l, name, 1)
				}
				b.StartTimer()

				if err := j.appendChanges(l); err != nil {
					b.Fatal(err)
				}
			}

			if info, err := j.current.Stat(); err == nil {
				b.ReportMetric(float64(info.Size())/float64(b.N), "written-B/op")
			}
		})
	}
}
