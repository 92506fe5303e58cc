package duration

import (
	"strings"
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"0": 0, "50ms": 50 * time.Millisecond, "1h30m": 90 * time.Minute, "5µs": 5000,
		"-1.5s": -1500 * time.Millisecond,
		"1d":    day, "+1d": day, "-1d12h": -36 * time.Hour, "12h1d": 36 * time.Hour, "1d5us": day + 5000,
		"1d5µs": day + 5000,
		"0.7d":  60480 * time.Second, ".5d": day / 2, "1.d": day, "010d": 10 * day, "08d": 8 * day,
		"106751d": 106751 * day,
		"2w":      14 * day, "1 day": day, " 2 Days,\t5 min ": 2*day + 5*time.Minute, "1 hour 30 min": 90 * time.Minute,
		"5 MS": 5 * time.Millisecond,
	} {
		if got, err := Parse(text); err != nil || got != want {
			t.Errorf("Parse(%q) = %v, %v, want %v", text, got, err, want)
		}
		if got, err := time.ParseDuration(Portable(text)); err != nil || got != want {
			t.Errorf("Portable(%q) = %q, want %v", text, Portable(text), want)
		}
	}

	for _, text := range []string{
		"",
		"d",
		"day",
		"1M",
		"1 month",
		"1y",
		"1d5",
		"1,5d",
		"1.2.3d",
		"1e3d",
		"0x1d",
		"1d-1h",
		"106752d",
		strings.Repeat("1d", 1000),
	} {
		const want = "must be a duration such as"
		if got, err := Parse(text); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("Parse(%.20q) = %v, %v, want an error beginning with %q", text, got, err, want)
		}
		if got := Portable(text); got != text {
			t.Errorf("Portable(%.20q) = %.20q, want invalid text unchanged", text, got)
		}
	}

	if _, err := Parse("30"); err == nil || err.Error() != `needs a unit: write "30s" if that is meant` {
		t.Errorf(`Parse("30") = %v, want the error that suggests "30s"`, err)
	}
}
