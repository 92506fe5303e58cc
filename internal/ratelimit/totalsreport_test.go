package ratelimit

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/zap"
)

func billPlan(l *Limiter, plan string, used int64) {
	time.Sleep(time.Second)
	e := quotaEntry(Account{Consumer: "ada"}, Months())
	e.Plan = plan
	e.Limit = 100
	l.AddTotal(e, Amounts{Used: used})
}

// Release 0.5.0 relays all parts with the latest terms. That neither moves an amount nor counts it twice.
func TestPlansSurviveOlderRelay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, older := New(), New()
		billPlan(l, "", 4)
		billPlan(l, "tier1", 50)
		billPlan(l, "tier2", 1)

		relayed := func(s *totalShard, e *totalsEncoder) {
			for key, sum := range s.totalsByKey {
				for _, part := range append(slices.Clone(sum.parts), totalPart{older.processID, terms{}, Amounts{Used: 7}}) {
					part.terms = slices.MaxFunc(sum.parts, byTime).terms
					e.add(key, &part)
				}
			}
		}

		for _, order := range [][]picker{{relayed, allParts()}, {allParts(), relayed}} {
			to := New()
			for _, pick := range order {
				if err := l.totals.encode(func(m []byte) error { return to.Hear("", m) }, pick); err != nil {
					t.Fatal(err)
				}
			}

			wantTotals(t, to, false, map[string]int64{"ada": 62})
			got, _ := to.Totals("a", time.Now(), Span{})
			want := []PlanUsage{
				{Limit: 100, Used: 4}, {Plan: "tier1", Limit: 100, Used: 50}, {Plan: "tier2", Limit: 100, Used: 8},
			}
			if diff := cmp.Diff(want, got[0].Plans); diff != "" || got[0].Plan != "tier2" {
				t.Errorf("the last plan is %q; plans (-want +got):\n%s", got[0].Plan, diff)
			}
		}
	})
}

// Through restarts and later plans, a consumer's month stays the same for 13 months, and is then dropped.
func TestClosedMonthIsKept(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, path, first := New(), filepath.Join(t.TempDir(), "counts"), time.Now().UTC()
		billPlan(l, "gold", 50)
		billPlan(l, "free", 1)
		want := []PlanUsage{{Plan: "free", Limit: 100, Used: 1}, {Plan: "gold", Limit: 100, Used: 50}}

		for age := 1; age <= 14; age++ {
			time.Sleep(time.Until(first.AddDate(0, age, 27)))
			billPlan(l, "silver", 9)
			if err := l.saveAll(path); err != nil {
				t.Fatal(err)
			}

			l = New()
			l.Keep(path, zap.NewNop)
			_, err := ParseSpan("2000-01", time.Now())
			got, gaps := l.Totals("a", time.Now(), Span{Month: first})
			same := len(got) == 1 && slices.Equal(got[0].Plans, want) && gaps == nil
			if kept := age <= 13; same != kept || (err == nil) != kept {
				t.Errorf("after %d months: %+v, %v, %v", age, got, gaps, err)
			}
		}
	})
}

func TestReportGaps(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		unit, now, period, gap string
		rows                   int
	}{
		{"month", "2000-01-31 14:59:59", "current", "", 2},
		{"month", "2000-01-31 15:00:00", "current", "mixes 2000-01 and 2000-02", 2},
		{"month", "2000-01-31 15:00:00", "previous", "mixes 1999-12 and 2000-01", 1},
		{"month", "2000-01-31 15:00:00", "2000-01", "after 2000-02-01T00:00:00Z", 2},
		{"month", "2000-02-01 00:00:00", "2000-01", "", 2},
		{"month", "2000-02-01 00:00:00", "previous", "", 2},
		{"month", "2000-04-10 00:00:00", "2000-01", "only consumers", 1},
		{"day", "2000-02-01 00:00:00", "2000-01", "daily and weekly", 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			tokyo, _ := LoadCalendar(c.unit, "Asia/Tokyo")
			utc, _ := LoadCalendar(c.unit, "")
			now, _ := time.Parse(time.DateTime, c.now)
			l := New()

			for range 2 {
				l.AddTotal(quotaEntry(Account{Consumer: "ada"}, tokyo), Amounts{Used: 1})
				l.AddTotal(quotaEntry(Account{User: "bob"}, utc), Amounts{Used: 1})
				time.Sleep(time.Until(now))
			}

			span, err := ParseSpan(c.period, now)
			if err != nil {
				t.Fatal(err)
			}

			rows, gaps := l.Totals("a", now, span)
			if len(rows) != c.rows {
				t.Errorf("%+v: Totals has %d rows, want %d", c, len(rows), c.rows)
			}

			if c.gap == "" && len(gaps) > 0 {
				t.Errorf("%+v: Totals has the gaps %v, want none", c, gaps)
			}

			wantsLoss := c.period == "previous" // the other reports have all that was used in their periods
			isWanted := func(gap Gap) bool { return strings.Contains(gap.Reason, c.gap) && gap.IsLoss == wantsLoss }
			if c.gap != "" && !slices.ContainsFunc(gaps, isWanted) {
				t.Errorf("%+v: Totals has the gaps %v, want one with %q and IsLoss %t", c, gaps, c.gap, wantsLoss)
			}
		})
	}
}
