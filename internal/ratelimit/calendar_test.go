package ratelimit

import (
	"testing"
	"testing/synctest"
	"time"
)

// A quota is used up from the first instant of its period to the last, and free again at the next.
func TestCalendar(t *testing.T) {
	for _, tt := range []struct{ unit, zone, start, end string }{
		{"month", "", "2028-02-01T00:00:00Z", "2028-03-01T00:00:00Z"},
		{"month", "Europe/Berlin", "2024-10-01T00:00:00+02:00", "2024-11-01T00:00:00+01:00"}, // longer than MaxWindow
		{"month", "Etc/GMT+12", "2024-12-01T00:00:00-12:00", "2025-01-01T00:00:00-12:00"},
		{"week", "Asia/Kathmandu", "2024-12-30T00:00:00+05:45", "2025-01-06T00:00:00+05:45"},
		{"day", "America/New_York", "2024-03-10T00:00:00-05:00", "2024-03-11T00:00:00-04:00"},
		{"day", "America/Santiago", "2022-09-11T01:00:00-03:00", "2022-09-12T00:00:00-03:00"}, // no midnight
		{"day", "America/Havana", "2023-11-05T00:00:00-04:00", "2023-11-06T00:00:00-05:00"},   // two midnights
		// the next day is skipped
		{"day", "Pacific/Apia", "2011-12-29T00:00:00-10:00", "2011-12-31T00:00:00+14:00"},
	} {
		t.Run(tt.unit+" "+tt.zone, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start, _ := time.Parse(time.RFC3339, tt.start)
				end, _ := time.Parse(time.RFC3339, tt.end)
				calendar, err := LoadCalendar(tt.unit, tt.zone)
				if err != nil {
					t.Fatal(err)
				}

				l, key, rule := New(), NewKey("a"), calendar.Rule(1)
				time.Sleep(time.Until(start) - 1)
				l.Take(key, rule)
				time.Sleep(time.Nanosecond)

				d := l.Take(key, rule)
				if !d.Pass {
					t.Errorf("Take at the start of the period = %+v, want it to pass", d)
				}
				if d.More != end.Sub(start) {
					t.Errorf("Take at the start of the period promises more in %s, want %s", d.More, end.Sub(start))
				}
				if length := calendar.Length(); length != d.More {
					t.Errorf("length of the period = %s, want the %s that Take reports", length, d.More)
				}

				time.Sleep(time.Until(end) - 1)
				l = reloadedFromDisk(t, l)
				if l.Take(key, rule).Pass {
					t.Error("a second request passes at the end")
				}

				time.Sleep(time.Nanosecond)
				if !l.Take(key, rule).Pass {
					t.Error("no request passes in the next period")
				}
				time.Sleep(33 * 24 * time.Hour)
				if left := reloadedFromDisk(t, l).Stats()[KeyPool].Counters; left != 0 {
					t.Errorf("%d counters outlive their periods", left)
				}
			})
		})
	}
}

func TestInvalidZones(t *testing.T) {
	for _, zone := range []string{"Local", "Berlin", "localtime", "Europe//Berlin", "../etc/passwd", "+02:00"} {
		if _, err := LoadCalendar("day", zone); err == nil {
			t.Errorf("%q is accepted", zone)
		}
	}
}
