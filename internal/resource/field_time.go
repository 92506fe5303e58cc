package resource

import (
	"encoding/json"
	"errors"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/duration"
	"github.com/dgate-io/caddy-dgate/internal/lib/timestamp"
)

// Time is a point in time. It is encoded as RFC 3339 in UTC, and decoded by [timestamp.Parse]. The zero value means
// that no time is set.
type Time struct{ time.Time }

// UnmarshalJSON implements [json.Unmarshaler]. An empty string is the zero value.
func (t *Time) UnmarshalJSON(data []byte) error {
	var text string
	if err := json.Unmarshal(data, &text); err != nil {
		return err
	}
	parsed, err := ParseTime(text)
	if err == nil {
		*t = parsed
	}
	return err
}

// ParseTime parses a time with its zone, or a date. An empty string is the zero value.
func ParseTime(text string) (t Time, err error) {
	if text == "" {
		return t, nil
	}

	parsed, err := timestamp.Parse(text)
	if err != nil {
		return t, errors.New("must be " + typeDescriptions["time"])
	}
	return Time{parsed}, nil
}

// HasPassed reports whether the time is set, and is not after now.
func (t Time) HasPassed(now time.Time) bool { return !t.IsZero() && !now.Before(t.Time) }

// Duration is a time span that is written as integer nanoseconds and read from those or from a
// string such as "50ms" or "1d".
type Duration time.Duration

// UnmarshalJSON implements [json.Unmarshaler].
func (d *Duration) UnmarshalJSON(data []byte) error {
	var text string
	var parsed time.Duration
	var err error
	if json.Unmarshal(data, &text) == nil {
		parsed, err = duration.Parse(text)
	} else {
		err = json.Unmarshal(data, &parsed)
	}

	if err != nil {
		return errors.New(`must be a number of nanoseconds or a duration such as "50ms"`)
	}
	*d = Duration(parsed)
	return nil
}

// minUnitlessDuration is the shortest duration that is accepted as a plain number of nanoseconds. A smaller number is
// probably seconds or milliseconds whose unit was forgotten.
const minUnitlessDuration = Duration(time.Millisecond)

// CheckDurationUnit rejects a number that is too small to have been meant as nanoseconds.
func CheckDurationUnit(field string, value json.RawMessage) error {
	var n int64
	if json.Unmarshal(value, &n) != nil || n <= 0 || Duration(n) >= minUnitlessDuration {
		return nil
	}
	return Invalid(
		field, string(value),
		`needs a unit: %d is %s; write "%[1]ds" or "%[1]dms", or "%[1]dns" if that is intended`, n, Duration(n),
	)
}

// String formats the duration as [time.Duration] does.
func (d Duration) String() string { return time.Duration(d).String() }
