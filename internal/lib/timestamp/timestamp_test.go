package timestamp_test

import (
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/timestamp"
)

func TestParse(t *testing.T) {
	for want, texts := range map[string][]string{
		"2032-02-29T09:30:00Z": {
			"2032-02-29T09:30:00Z", "2032-02-29 09:30:00Z", "2032-02-29t09:30:00z", "2032-02-29T9:30:00Z",
			"2032-02-29T09:30Z", "2032-02-29T09:30:00+0000", "2032-02-29 09:30:00+00", "2032-02-29 09:30:00 UTC",
			"2032-02-29 15:15:00 +0545", "2032-02-29 06:00-03:30", "2032-02-29 10:30:00 +0100 CET",
		},
		"2032-02-29T09:30:00.25Z": {"2032-02-29 09:30:00.250000+00:00", "2032-02-29T09:30:00,25Z"},
		"2032-02-29T00:00:00Z":    {"2032-02-29"},
		"an error": {
			"", "2032-02-29 09:30:00", "2032-02-29T09:30", "2032-02-29 09:30:00 CST", "2031-02-29 09:30Z",
			"2032-02-29 25:00Z", "2032-02-29 09:30+1", "2032-02-29 09:30 10:30", "2032-02-29 09:30 GMT+1",
		},
	} {
		for _, text := range texts {
			got := "an error"
			if parsed, err := timestamp.Parse(text); err == nil {
				got = parsed.Format(time.RFC3339Nano)
			}
			if got != want {
				t.Errorf("Parse(%q) = %s, want %s", text, got, want)
			}
		}
	}
}

func TestRestorePlus(t *testing.T) {
	for value, want := range map[string]string{
		"2032-02-29T09:30:00 01:00":   "2032-02-29T09:30:00+01:00",
		"2032-02-29 09:30:00.5  0100": "2032-02-29 09:30:00.5 +0100",
		"2032-02-29 09:30:00 -0100":   "2032-02-29 09:30:00 -0100",
	} {
		if got := timestamp.RestorePlus(value); got != want {
			t.Errorf("RestorePlus(%q) = %q, want %q", value, got, want)
		}
	}
}
