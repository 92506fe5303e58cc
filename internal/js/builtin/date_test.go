package builtin

import (
	"math"
	"net/http"
	"strings"
	"testing"
	"time"
	_ "time/tzdata" // for machines without a zone database

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
)

func testZone(t *testing.T, name string) *time.Location {
	t.Helper()
	zone, err := time.LoadLocation(name)
	if err != nil {
		t.Fatal(err)
	}
	return zone
}

func TestParseDate(t *testing.T) {
	zone := testZone(t, "America/New_York")
	for want, inputs := range map[string][]string{
		"2021-04-18T14:00:00Z": {
			"2021-04-18T10:00", "2021-04-18t14:00:00z", "2021-04-18T16:00:00+0200", "2021-04-18T16:00+02",
			"+002021-04-18T14:00Z",
			"2021-04-18 10:00", "2021-04-18 14:00:00+00", "2021-04-18 14:00:00 UTC", "2021/4/18 10:00",
			"4/18/21, 10:00:00\u202fAM",
			"Sunday, 18-Apr-21 14:00:00 GMT", "Sun Apr 18 10:00:00 2021", "April 18, 2021 2:00 PM GMT",
			"18 Apr 2021 07:00 PDT",
			"Sun Apr 18 2021 19:30:00 GMT+0530 (India (Standard) Time)", "18 Apr 2021 16:00 CEST",
		},
		"2021-04-18T00:00:00Z":     {"2021-04-18", "2021-04-17T24:00Z"},
		"2021-04-18T14:00:00.123Z": {"2021-04-18T14:00:00.123999999999Z", "2021-04-18 14:00:00.1239Z"},
		"0001-01-01T00:00:00Z":     {"0001-01-01 00:00:00Z", "Mon, 01 Jan 0001 00:00:00 GMT"},
		"2021-03-14T07:30:00Z":     {"2021-03-14T02:30", "Mar 14 2021 2:30"}, // skipped
		"invalid": {
			"", "soon", "1618740000", "1618740000000", "20210418", "2021-108", "2021-04-32", "2021-00-10", "2021-13-01",
			"18/4/2021",
			"2021-04-18T25:00", "2021-04-18T10:60Z", "2021-04-18T10", "2021-04-18T10:00+24:00", "2021-04-18 later",
			"10:00",
			"Apr 18 2021 13:00 PM", "-000000-01-01", "+275760-09-14", "1 2 3 4",
			strings.Repeat(" ", maxDateLength) + "2021",
		},
	} {
		for _, s := range inputs {
			got := "invalid"
			if ms := parseDate(s, zone); !math.IsNaN(ms) {
				got = time.UnixMilli(int64(ms)).UTC().Format(time.RFC3339Nano)
			}
			if got != want {
				t.Errorf("%q is %s, want %s", s, got, want)
			}
		}
	}
}

// What Go formats is parsed back, and a local time maps to the first instant that has it.
func TestDateRoundTrip(t *testing.T) {
	random := seedtest.Rand(1, 2)
	for _, name := range []string{"America/New_York", "Europe/Berlin", "Australia/Lord_Howe"} {
		zone := testZone(t, name)
		for range 300 {
			_, change := time.Unix(5e8+random.Int64N(1e9), 0).In(zone).ZoneBounds()
			at := change.Add(time.Duration(random.IntN(4*3600)-2*3600) * time.Second)
			ms := float64(at.UnixMilli())
			for _, s := range []string{
				at.Format(time.RFC3339),
				at.Format(time.RFC1123Z),
				at.Format(time.RubyDate),
				at.UTC().Format(http.TimeFormat),
			} {
				if got := parseDate(s, zone); got != ms {
					t.Fatalf("%q is %v, want %v", s, got, ms)
				}
			}

			if got := toUTC(toLocalTime(ms, zone), zone); got > ms || toLocalTime(got, zone) != toLocalTime(ms, zone) {
				t.Fatalf("the local time of %v is at %v", at, time.UnixMilli(int64(got)))
			}
		}
	}
}
