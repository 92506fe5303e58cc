package resource

import (
	"encoding/json"
	"errors"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/duration"
)

// Time is a moment. It is written as RFC 3339 has it, in UTC, and read from that or from a date, which
// means its first moment. The zero value is none.
type Time struct{ time.Time }

// UnmarshalJSON implements [json.Unmarshaler]. An empty text is none.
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

// ParseTime reads the text of a time.
func ParseTime(text string) (t Time, err error) {
	if text == "" {
		return t, nil
	}
	for _, layout := range []string{time.RFC3339, time.DateOnly} {
		if parsed, err := time.Parse(layout, text); err == nil {
			return Time{parsed.UTC()}, nil
		}
	}
	return t, errors.New("must be " + typeDescriptions["time"])
}

// Passed tells whether there is such a moment and it is over.
func (t Time) Passed(now time.Time) bool { return !t.IsZero() && !now.Before(t.Time) }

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

// minUnitlessDuration is the shortest span that a number without a unit is believed to mean: timeouts below
// it are seconds or milliseconds that somebody forgot to name.
const minUnitlessDuration = Duration(time.Millisecond)

// CheckUnit refuses a number that cannot be meant as nanoseconds.
func CheckUnit(field string, value json.RawMessage) error {
	var n int64
	if json.Unmarshal(value, &n) != nil || n <= 0 || Duration(n) >= minUnitlessDuration {
		return nil
	}
	return Invalid(
		field, string(value),
		`needs a unit: %d is %s; write "%[1]ds" or "%[1]dms", or "%[1]dns" if that is intended`, n, Duration(n),
	)
}

// String is Go's notation.
func (d Duration) String() string { return time.Duration(d).String() }
