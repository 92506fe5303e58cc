package schedule

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

func TestLastAndNextDueTimes(t *testing.T) {
	now := time.Date(2026, 3, 29, 0, 30, 20, 0, time.UTC) // a Sunday; at 01:00 clocks in Berlin go from 2 to 3
	tests := map[string]struct{ last, next string }{
		"*/5 * * * *":                      {"2026-03-29T00:30:00Z", "2026-03-29T00:35:00Z"},
		"0 12 1 * mon":                     {"2026-03-23T12:00:00Z", "2026-03-30T12:00:00Z"},
		"0 0 */2 * mon":                    {"2026-03-23T00:00:00Z", "2026-04-13T00:00:00Z"},
		"@every 1d":                        {"2026-03-29T00:00:00Z", "2026-03-30T00:00:00Z"},
		"@every 7d":                        {"2026-03-26T00:00:00Z", "2026-04-02T00:00:00Z"},
		"0 */24 * * *":                     {"2026-03-29T00:00:00Z", "2026-03-30T00:00:00Z"},
		"@hourly":                          {"2026-03-29T00:00:00Z", "2026-03-29T01:00:00Z"},
		"@every 25s":                       {"2026-03-29T00:30:00Z", "2026-03-29T00:30:25Z"},
		"TZ=Europe/Berlin 0 9 * * *":       {"2026-03-28T08:00:00Z", "2026-03-29T07:00:00Z"},
		"CRON_TZ=Europe/Berlin 30 2 * * *": {"2026-03-28T01:30:00Z", "2026-03-29T01:30:00Z"},
	}

	for text, want := range tests {
		s, err := Parse(text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		if last, next := Slot(s.LastAtOrBefore(now)), Slot(s.Next(now)); last != want.last || next != want.next {
			t.Errorf("%s: last %s, next %s, want %s and %s", text, last, next, want.last, want.next)
		}
		if next := s.Next(now); !s.LastAtOrBefore(next).Equal(next) {
			t.Errorf("%s: the last time until %v is %v", text, next, s.LastAtOrBefore(next))
		}
	}

	for _, text := range []string{
		"", "* * * *", "* * * * * *", "61 * * * *", "0 0 30 2 *", "@sometimes", "@manual", "@every 10ms", "@every 0d",
		"@every -1d", "@every d", "@every_start 1h", "TZ=Mars 0 0 * * *",
	} {
		if s, err := Parse(text); err == nil {
			t.Errorf("%q is taken: next %v", text, s.Next(now))
		}
	}
}

func TestInvalidSchedulesAreExplained(t *testing.T) {
	for text, want := range map[string]string{
		"0 9 * * mon-fry":             "mon-fry is wrong: weekdays are 0 to 7, or sun to sat",
		"TZ=Europe/Berlin 0 24 * * *": "24 is wrong: hours are 0 to 23",
		"TZ=Europe/Berln 0 9 * * *":   "unknown time zone Europe/Berln",
		"*/90 * * * *":                "the step of */90 exceeds its range of minutes; for an interval, use a form like @every 90m or @every 2d",
		"0 */48 * * *":                "the step of */48 exceeds its range of hours; for an interval, use a form like @every 90m or @every 2d",
		"@every 1y":                   `the interval must be a duration such as 30s, 5m, 12h or 7d, not "1y"`,
		"@every 213504d":              `the interval must be a duration such as 30s, 5m, 12h or 7d, not "213504d"`,
		"@every 10":                   `the interval needs a unit: write "10s" if that is meant`,
		"TZ=Asia/Tokyo @every 1 week": "@every counts days in UTC; for local midnight, use TZ=Asia/Tokyo @daily",
		"TZ=Asia/Tokyo @every 1d":     "@every counts days in UTC; for local midnight, use TZ=Asia/Tokyo @daily",
		"0 0 30 2 *":                  `day of month "30" never occurs in month "2"`,
	} {
		if _, err := Parse(text); err == nil || err.Error() != want {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}

func TestExtendedSyntaxEqualsPlainForm(t *testing.T) {
	now := time.Date(2026, 3, 29, 0, 30, 20, 0, time.UTC)
	for text, plain := range map[string]string{
		"@every 1d":                      "@every 24h",
		"@every 1d12h":                   "@every 36h",
		"@every 0.7d":                    "@every 60480s",
		"@every 0.1d":                    "@every 144m",
		"*/60 * * * *":                   "@hourly",
		"TZ=Asia/Tokyo  5 0-23/24 * * *": "TZ=Asia/Tokyo 5  0 * * *",
		"0/60 */24 1 */12 *":             "@yearly",
	} {
		if got, want := mustParse(t, text).Next(now), mustParse(t, plain).Next(now); !got.Equal(want) {
			t.Errorf("%s: next %v, want %v", text, got, want)
		}
	}
}

func mustParse(t *testing.T, text string) Schedule {
	t.Helper()
	s, err := Parse(text)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return s
}

func TestClockChanges(t *testing.T) {
	// In Berlin, 01:00 UTC is when clocks go from 2 to 3 in spring, and from 3 to 2 in autumn.
	spring, autumn := time.Date(2026, 3, 28, 23, 45, 0, 0, time.UTC), time.Date(2026, 10, 24, 23, 45, 0, 0, time.UTC)
	for _, test := range []struct {
		text string
		from time.Time
		want string
	}{
		{"30 2 * * *", autumn, "25 02:30 CEST, 26 02:30 CET, 27 02:30 CET"},
		{"*/30 2 * * *", autumn, "25 02:00 CEST, 25 02:30 CEST, 26 02:00 CET"},
		{"0 */2 * * *", autumn, "25 02:00 CEST, 25 04:00 CET, 25 06:00 CET"},
		{"30 * * * *", autumn, "25 02:30 CEST, 25 02:30 CET, 25 03:30 CET"},
		{"30 2 * * *", spring, "29 03:30 CEST, 30 02:30 CEST, 31 02:30 CEST"},
		{"30 2,3 * * *", spring, "29 03:30 CEST, 30 02:30 CEST, 30 03:30 CEST"},
		{"30 * * * *", spring, "29 01:30 CET, 29 03:30 CEST, 29 04:30 CEST"},
	} {
		berlin, err := time.LoadLocation("Europe/Berlin")
		if err != nil {
			t.Fatal(err)
		}

		s, at := mustParse(t, "TZ=Europe/Berlin "+test.text), test.from
		var runs []string
		for range 3 {
			at = s.Next(at)
			runs = append(runs, at.In(berlin).Format("02 15:04 MST"))
		}

		if got := strings.Join(runs, ", "); got != test.want {
			t.Errorf("%s: got %s, want %s", test.text, got, test.want)
		}
	}
}

// A daily job runs 365 times a year in every zone, and LastAtOrBefore and Next agree at any moment between two runs.
func TestDailyRunsOnce(t *testing.T) {
	mark.Bulky(t)
	random := seedtest.Rand(1, 2)
	for _, zone := range []string{
		"Europe/Berlin", "America/New_York", "America/Havana", "America/Santiago", "America/Nuuk",
		"Australia/Lord_Howe", "Antarctica/Troll", "Africa/Casablanca",
	} {
		for _, hour := range []int{23, 0, 1, 2, 3} {
			text := fmt.Sprintf("TZ=%s %d %d * * *", zone, random.IntN(60), hour)
			s := mustParse(t, text)
			first := s.Next(time.Date(2025, 1, 10, 0, 0, 0, 0, time.UTC))
			at := first

			for range 365 {
				next := s.Next(at)
				for _, between := range []time.Time{
					at, at.Add(time.Duration(random.Int64N(int64(next.Sub(at))))), next.Add(-time.Second),
				} {
					if !s.LastAtOrBefore(between).Equal(at) || !s.Next(between).Equal(next) {
						t.Fatalf(
							"%s: at %v, last %v and next %v, want %v and %v", text, between, s.LastAtOrBefore(between),
							s.Next(between), at, next,
						)
					}
				}

				at = next
			}

			if want := first.AddDate(1, 0, 0); !at.Equal(want) {
				t.Errorf("%s: 365 runs after %v is %v, want %v", text, first, at, want)
			}
		}
	}
}
