package resource

import (
	"encoding/json"
	"errors"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/duration"
)

// Duration is a time span that is written as integer nanoseconds and read from those or from a
// string such as "50ms" or "1d".
type Duration time.Duration

// UnmarshalJSON implements [json.Unmarshaler].
func (d *Duration) UnmarshalJSON(data []byte) error {
	var text string
	var span time.Duration
	var err error
	if json.Unmarshal(data, &text) == nil {
		span, err = duration.Parse(text)
	} else {
		err = json.Unmarshal(data, &span)
	}
	if err != nil {
		return errors.New(`must be a number of nanoseconds or a duration such as "50ms"`)
	}
	*d = Duration(span)
	return nil
}

// leastNumber is the shortest span that a number without a unit is believed to mean: timeouts below
// it are seconds or milliseconds that somebody forgot to name.
const leastNumber = Duration(time.Millisecond)

// checkUnit refuses a number that cannot be meant as nanoseconds.
func checkUnit(m member) error {
	var n int64
	if json.Unmarshal(m.value, &n) != nil || n <= 0 || Duration(n) >= leastNumber {
		return nil
	}
	return Invalid(m.name, string(m.value), `needs a unit: %d is %s; write "%[1]ds" or "%[1]dms", or "%[1]dns" if that is intended`, n, Duration(n))
}

// String is Go's notation.
func (d Duration) String() string { return time.Duration(d).String() }
