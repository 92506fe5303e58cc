package ratelimit

import (
	"fmt"
	"maps"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

const untilOld = 64 * 24 * time.Hour

// monthlyReports returns the rows of the first months of virtual time.
func monthlyReports(l *Limiter) map[string]string {
	rows := map[string]string{}
	for month := time.January; month <= time.August; month++ {
		all, _ := l.Totals("a", time.Now(), Span{Month: time.Date(2000, month, 1, 0, 0, 0, 0, time.UTC)})
		for _, row := range all {
			rows[month.String()+row.Consumer] = fmt.Sprintln(row.Plan, row.Limit, row.Start, row.Amounts, row.Plans)
		}
	}
	return rows
}

func wantReports(t *testing.T, l *Limiter, want map[string]string) {
	t.Helper()
	if got := monthlyReports(l); !maps.Equal(want, got) {
		t.Fatalf("reports on %s (-want +got):\n%s", time.Now(), cmp.Diff(want, got))
	}
}

func oldParts(l *Limiter) (n int) {
	l.totals.eachShard(func(s *totalShard) {
		for key, sum := range s.totalsByKey {
			if key.isPastNextPeriod(time.Now()) {
				n += len(sum.parts)
			}
		}
	})
	return n
}

func backupOf(l *Limiter) (records [][]byte) {
	l.Backup(func(record []byte) error {
		records = append(records, record)
		return nil
	})
	return records
}

// Sealing changes no report, also with a restored backup, or a node that returns within a month. The
// reference is one process that bills every request, and never seals.
func TestSealingChangesNoReport(t *testing.T) {
	t.Parallel()
	for i := range mark.Sample(t, 2, 6) {
		random := seedtest.Rand(2, uint64(i))
		synctest.Test(t, func(t *testing.T) {
			n, path := newNetwork(t, 10*time.Millisecond), filepath.Join(t.TempDir(), "counts")
			reference, nodes := New(), []*Limiter{New(), New(), New()}
			var backups [][][]byte
			for step := range 16 {
				time.Sleep(time.Duration(10*24+random.IntN(5*24)) * time.Hour)

				for range 10 {
					time.Sleep(time.Second)
					e := quotaEntry(Account{Consumer: strconv.Itoa(random.IntN(3))}, Months())
					e.Plan, e.Limit = strconv.Itoa(random.IntN(3)), random.IntN(100)
					var more Amounts
					*more.countFields()[random.IntN(6)] = 1 + random.Int64N(100)
					nodes[random.IntN(3)].AddTotal(e, more)
					reference.AddTotal(e, more)
				}

				restarted := random.IntN(3)
				backups = append(backups, backupOf(nodes[restarted]))
				if err := nodes[restarted].saveTotals(path); err != nil {
					t.Fatal(err)
				}

				nodes[restarted] = New()
				nodes[restarted].loadTotals(path, zap.NewNop)
				for _, record := range backups[random.IntN(len(backups))] {
					if err := nodes[step%3].Restore(record); err != nil {
						t.Fatal(err)
					}
				}

				// In every other step, one node is away with counts that only it has. An edge without data joins.
				present, complete := append(slices.Clone(nodes), New()), step%2 == 1
				if !complete {
					present[random.IntN(3)] = New()
				}

				var kills []func()
				for i, l := range present {
					kills = append(kills, n.join(strconv.Itoa(i), l))
				}
				time.Sleep(time.Second)

				for i, kill := range kills {
					kill()
					if complete {
						wantReports(t, present[i], monthlyReports(reference))
					}
				}
			}

			if got := oldParts(nodes[1]); got > 0 { // the last restore went to another node
				t.Errorf("%d parts of old months remain", got)
			}
		})
	}
}

func TestSealingWaitsForRestore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		source, l := limiterAfterStarts(10), New()
		time.Sleep(untilOld)
		for _, record := range backupOf(source) {
			l.Restore(record)
			time.Sleep(sealDelay / 2)
			l.totals.sealIfDue()
		}

		time.Sleep(sealDelay)
		l.totals.sealIfDue()
		if oldParts(l) > 0 {
			t.Error("the restored parts are not sealed")
		}

		wantReports(t, l, monthlyReports(source))
	})
}

// Release 0.5.0 stores all parts under the latest plan. Sealed or not, its copy does not count a second time.
func TestSealingWithPlansOfOlderRelease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, older := New(), New()
		billPlan(l, "gold", 50)
		billPlan(l, "free", 1)
		want := monthlyReports(l)

		l.totals.eachShard(func(s *totalShard) {
			for key, sum := range s.totalsByKey {
				for _, part := range sum.parts {
					part.terms = slices.MaxFunc(sum.parts, byTime).terms
					older.totals.merge(key, part)
				}
			}
		})

		unsealed := backupOf(older)
		time.Sleep(untilOld)
		for _, records := range [][][]byte{unsealed, backupOf(older)} {
			l.totals.sealIfDue()
			for _, record := range records {
				if err := l.Restore(record); err != nil {
					t.Fatal(err)
				}
			}
			wantReports(t, l, want)
			time.Sleep(untilOld)
		}
	})
}

// A cost is in millionths, so it soon exceeds the 32 bits of a counter's part. It stays exact when another process
// passes it on, and when it is sealed.
func TestSealingKeepsLargeCosts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, e := New(), quotaEntry(Account{Consumer: "ada"}, Months())
		e.Count, e.Limit = Cost, 50_000*Million
		claim := Claim{
			Key:  NewKey("ada"),
			Rule: Months().Rule(1000),
			Cost: 900*Million + 1,
			Pool: UserPool,
			Mode: ModeCharge,
		}
		restart := func() {
			next := New()
			if err := l.Backup(next.Restore); err != nil {
				t.Fatal(err)
			}
			l = next
		}

		for range 3 {
			for range 11 {
				l.AddTotal(e, Amounts{Used: l.Decide(&claim).Receipt.Cost()})
			}
			restart()
		}

		want, month := 33*int64(claim.Cost), Span{Month: time.Now().UTC()}
		claim.Mode = ModePeekBelow
		if got := l.Decide(&claim).Used; got != want {
			t.Errorf("the budget has counted %d, want %d", got, want)
		}

		time.Sleep(untilOld)
		restart()
		all, _ := l.Totals("a", time.Now(), month)
		if n := oldParts(l); n > 0 {
			t.Errorf("%d old parts are unsealed after the restart, want none", n)
		}
		if len(all) != 1 {
			t.Fatalf("Totals of the sealed month = %+v, want one row", all)
		}

		if all[0].Used != want {
			t.Errorf("cost of the sealed month = %d, want %d", all[0].Used, want)
		}
		if all[0].Limit != e.Limit {
			t.Errorf("limit of the sealed month = %d, want %d", all[0].Limit, e.Limit)
		}
	})
}

// The two months that are not sealed take memory for each row and process.
func TestUnsealedMonthsAreCompact(t *testing.T) {
	const starts, rows = 100, 200
	runtime.GC() // pools take two collections
	l, before := New(), liveHeapBytes()
	for range starts {
		process := New()
		for row := range rows {
			name := strconv.Itoa(row)
			process.Decide(&Claim{Key: NewKey(name), Rule: Months().Rule(100), Cost: 1, Pool: UserPool})
			process.AddTotal(quotaEntry(Account{Consumer: name}, Months()), Amounts{Used: 1})
		}
		process.Backup(l.Restore)
	}

	if each := int64(liveHeapBytes()-before) / (starts * rows); each > 160 {
		t.Errorf("a row takes %d bytes for each start", each)
	}
	runtime.KeepAlive(l)
}

// A new node gets last month's counters only if a release without totals may read them, or has counted in them.
func TestSnapshotOmitsSettledCounters(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, older, month := New(), New(), Months().Period(time.Now(), false)
		older.processID = 1
		for name, process := range map[string]*Limiter{"ada": New(), "bob": older} {
			process.Decide(&Claim{Key: NewKey(name), Rule: Months().Rule(100), Cost: 1, Pool: UserPool})
			process.Backup(l.Restore)
		}

		wantSent := func(want [2]int64) {
			t.Helper()
			edge := New()
			l.emitSnapshot(func(message []byte) error { return edge.Hear("a", message) })
			if got := [2]int64{edge.Used(NewKey("ada"), month), edge.Used(NewKey("bob"), month)}; got != want {
				t.Errorf("a new node has the counts %v, want %v", got, want)
			}
		}

		time.Sleep(time.Until(month.End) - time.Second)
		wantSent([2]int64{1, 1})
		time.Sleep(24 * time.Hour)
		wantSent([2]int64{0, 1})
	})
}

// A node whose clock is months ahead seals the current month. Reports then say that they are unfit for an invoice.
func TestSealingByWrongClockIsReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ahead, other := New(), New()
		month := Span{Month: time.Now().UTC()}
		trueTime := time.Now().AddDate(0, 1, 5) // the month has closed, but is too young to be sealed
		billPlan(ahead, "gold", 50)
		billPlan(other, "gold", 70)

		_, before := other.Totals("a", trueTime, month)

		time.Sleep(untilOld)
		ahead.totals.sealIfDue()
		if err := ahead.Backup(other.Restore); err != nil {
			t.Fatal(err)
		}

		for name, l := range map[string]*Limiter{"the sealing node": ahead, "another node": other} {
			if _, gaps := l.Totals("a", trueTime, month); len(gaps) != len(before)+1 || !gaps[len(before)].IsLoss {
				t.Errorf("%s reports the gaps %v, and before %v", name, gaps, before)
			}
			if _, gaps := l.Totals("a", time.Now(), month); len(gaps) > 0 {
				t.Errorf("with the right clock, %s reports the gaps %v", name, gaps)
			}
		}
	})
}
