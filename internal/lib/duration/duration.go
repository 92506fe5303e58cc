// Package duration is the one parser of the durations that users write: in resources, policy options, Caddyfiles,
// flags, query parameters and scripts.
package duration

import (
	"cmp"
	"fmt"
	"math/big"
	"regexp"
	"strings"
	"time"
	"unicode"
)

// maxLength bounds the work for a text from a client or a script.
const maxLength = 1024

var (
	numberPattern = regexp.MustCompile(`^-?\d+(\.\d+)?$`)
	partPattern   = regexp.MustCompile(`([\d.]+)\s*([a-zA-Z]+)[\s,]*`)
)

var units = map[string]time.Duration{
	"ms": time.Millisecond, "millisecond": time.Millisecond,
	"s": time.Second, "sec": time.Second, "second": time.Second,
	"m": time.Minute, "min": time.Minute, "minute": time.Minute,
	"h": time.Hour, "hr": time.Hour, "hour": time.Hour,
	"d": 24 * time.Hour, "day": 24 * time.Hour,
	"w": 7 * 24 * time.Hour, "week": 7 * 24 * time.Hour,
}

// Parse accepts Go's durations, days and weeks, and units in words, as in "1d12h" and "1 hour 30 min". Its error reads
// as the rest of a sentence that begins with the name of the setting.
func Parse(text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if err != nil && len(text) <= maxLength {
		if numberPattern.MatchString(text) {
			return 0, fmt.Errorf(`needs a unit: write "%ss" if that is meant`, text)
		}
		singleSpaced := strings.Join(strings.Fields(text), " ")
		d, err = time.ParseDuration(partPattern.ReplaceAllStringFunc(singleSpaced, toNanoseconds))
	}
	if err != nil {
		return 0, fmt.Errorf("must be a duration such as 30s, 5m, 12h or 7d, not %.100q", text)
	}
	return d, nil
}

// toNanoseconds rewrites a number with one of the units as nanoseconds, and returns any other text unchanged. It uses
// rationals, because floating point would make 0.7d shorter than 60480s.
func toNanoseconds(text string) string {
	// found[1] is the number, and found[2] its unit.
	found := partPattern.FindStringSubmatch(text)
	name := strings.ToLower(found[2])
	unit := cmp.Or(units[name], units[strings.TrimSuffix(name, "s")])
	n, ok := new(big.Rat).SetString(found[1])
	if !ok || unit == 0 || found[2] == "M" { // M may mean months
		return text
	}
	return n.Mul(n, big.NewRat(int64(unit), 1)).FloatString(0) + "ns"
}

// Portable returns a duration in Go's notation, which Caddy and the cron parser read. It does not change a text that
// has this notation already, or is invalid.
func Portable(text string) string {
	if _, err := time.ParseDuration(text); err == nil {
		return text
	}
	if d, err := Parse(text); err == nil {
		return d.String()
	}
	return text
}

// Flag is a duration as the value of a command-line flag.
type Flag time.Duration

// Set implements pflag.Value.
func (f *Flag) Set(text string) error {
	d, err := Parse(text)
	*f = Flag(d)
	return err
}

// String implements pflag.Value. Help omits a default of "0".
func (f *Flag) String() string {
	if *f == 0 {
		return "0"
	}
	return time.Duration(*f).String()
}

// Type implements pflag.Value.
func (*Flag) Type() string { return "duration" }

// JoinArgs returns the value of an option from its arguments: one, or a number and its unit, as in 5 min.
func JoinArgs(args []string) (value string, ok bool) {
	value = strings.Join(args, " ")
	if len(args) != 2 {
		return value, len(args) == 1
	}
	isNumber := strings.Trim(args[0], "0123456789.") == ""
	isUnit := strings.IndexFunc(args[1], unicode.IsLetter) == 0
	return value, isNumber && isUnit
}
