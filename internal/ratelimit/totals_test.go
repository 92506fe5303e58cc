package ratelimit

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/zap"
)

func quotaEntry(account Account, c *Calendar) Entry {
	return Entry{Namespace: "a", Account: account, Quota: "q", Window: c.unit, Calendar: c}
}

func wantTotals(t *testing.T, l *Limiter, previous bool, want map[string]int64) {
	t.Helper()
	got := map[string]int64{}
	totals, _ := l.Totals("a", time.Now(), Span{Previous: previous})
	for _, total := range totals {
		got[total.Consumer+total.User] += total.Used
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("totals (-want +got):\n%s", diff)
	}
}

// TestTotalsRetention: a total can be read until the next period has ended, across a restart, and is then dropped.
func TestTotalsRetention(t *testing.T) {
	for i := range 9 {
		synctest.Test(t, func(t *testing.T) {
			zone := []string{"", "Pacific/Kiritimati", "Etc/GMT+12"}[i/3]
			calendar, _ := LoadCalendar([]string{"day", "week", "month"}[i%3], zone)
			first, l, path := New(), New(), filepath.Join(t.TempDir(), "counts")
			first.AddTotal(quotaEntry(Account{User: "ada"}, calendar), Amounts{Used: 1 << 40})
			next := calendar.Period(calendar.Period(time.Now(), false).End, false)
			time.Sleep(time.Until(next.End) - time.Second)
			if err := first.saveAll(path); err != nil {
				t.Fatal(err)
			}

			l.Keep(path, zap.NewNop)
			wantTotals(t, l, true, map[string]int64{"ada": 1 << 40})
			wantTotals(t, l, false, map[string]int64{})
			time.Sleep(5 * 24 * time.Hour)
			wantTotals(t, l, true, map[string]int64{})
			if l.totals.userTotals.Load() != 0 {
				t.Errorf("the total of a %s in %q is still there", calendar.unit, zone)
			}
		})
	}
}

// TestTotalsAreBounded: at the limit, new users are billed together, and all others as before.
func TestTotalsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New()
		l.totals.userTotals.Store(maxUserTotals - 1)
		for _, account := range []Account{{User: "a"}, {User: "b"}, {User: "c"}, {User: "a"}, {Consumer: "d"}} {
			l.AddTotal(quotaEntry(account, Months()), Amounts{Used: 1})
		}
		wantTotals(t, l, false, map[string]int64{"a": 2, otherUsers: 2, "d": 1})
	})

	long := strings.Repeat("€", 1000)
	if a, b := shortenName(long+"a"), shortenName(long+"b"); a == b || len(a) > maxName {
		t.Errorf("long names become %q and %q", a, b)
	}
}

// TestTotalsAreShared: updates reach another node without a report, also if they need several messages.
func TestTotalsAreShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, other, want := New(), New(), map[string]int64{}
		l.hasPeers.Store(true)
		updates := l.syncPeers([]string{"other"})["other"].updates
		for i := range 6000 {
			user := fmt.Sprintf("%0200d", i)
			want[user] = 3
			l.AddTotal(quotaEntry(Account{User: user}, Months()), Amounts{Used: 3})
		}

		l.queueUpdates()
		messages := <-updates
		if len(messages) < 2 {
			t.Errorf("%d messages, want several", len(messages))
		}

		for _, message := range messages {
			if other.Hear("l", message[:len(message)-1]) == nil || other.Hear("l", message) != nil {
				t.Error("want an error for the truncated message only")
			}
		}

		wantTotals(t, other, false, want)
	})
}

// TestCarryAcrossReset: the counts of an older node are billed once, before and after a reset.
func TestCarryAcrossReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, older, current := New(), New(), New()
		older.processID = 1
		claim := Claim{Key: NewKey("q"), Rule: Months().Rule(100), Cost: 5, Pool: UserPool}
		use := func(node *Limiter, want int64) {
			node.Decide(&claim)
			if err := node.emitSnapshot(func(message []byte) error { return l.Hear("node", message) }); err != nil {
				t.Fatal(err)
			}
			l.CarryIfDue(func() {
				month := Months().Period(time.Now(), false)
				l.CarryQuota(quotaEntry(Account{Consumer: "ada"}, Months()), month, claim.Key)
			})
			wantTotals(t, l, false, map[string]int64{"ada": want})
		}

		use(older, 5)
		use(current, 5) // which adds to the totals itself
		use(older, 10)
		older.Reset(&claim)
		use(older, 15)
	})
}

// TestDamagedTotals: after a flipped bit or a truncation, the totals are either right, or absent and their file kept.
func TestDamagedTotals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, path := New(), filepath.Join(t.TempDir(), "counts")
		first.AddTotal(quotaEntry(Account{User: "ada"}, Months()), Amounts{Used: 1500})
		if err := first.saveAll(path); err != nil {
			t.Fatal(err)
		}

		saved, err := os.ReadFile(path + totalsSuffix)
		if err != nil {
			t.Fatal(err)
		}
		for i := range saved {
			flipped := slices.Clone(saved)
			flipped[i] ^= 64
			for _, damaged := range [][]byte{flipped, saved[:i]} {
				if err := os.WriteFile(path+totalsSuffix, damaged, 0o600); err != nil {
					t.Fatal(err)
				}
				l, want := New(), map[string]int64{"ada": 1500}
				l.Keep(path, zap.NewNop)
				if os.Remove(path+totalsSuffix+".unreadable") == nil {
					clear(want)
				}
				wantTotals(t, l, false, want)
			}
		}
	})
}

func BenchmarkAddTotal(b *testing.B) {
	l, entry := New(), quotaEntry(Account{Consumer: "ada"}, Months())
	b.ReportAllocs()
	for b.Loop() {
		l.AddTotal(entry, Amounts{Used: 1})
	}
}
