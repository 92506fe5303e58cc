package options

import (
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// The policies import this package, so their types can only be identified by name here.
const (
	stringListTypeName = "policy.StringList"
	sizeTypeName       = "policy.Size"
	planLimitTypeName  = "ratelimit.PlanLimit"
)

var durationType = reflect.TypeFor[caddy.Duration]()

const needsUnitFormat = `needs a unit: write "%vs" if that is meant`

// scalarText returns the contents of a JSON string, or any other value as it is written.
func scalarText(data json.RawMessage) string {
	text := string(data)
	_ = json.Unmarshal(data, &text) // other values leave it unchanged
	return text
}

var (
	booleans = map[string]string{
		"true":  "true",
		"yes":   "true",
		"on":    "true",
		"1":     "true",
		"false": "false",
		"no":    "false",
		"off":   "false",
		"0":     "false",
	}
	numberPattern = regexp.MustCompile(`^-?\d+(\.\d+)?$`)
)

// convertScalar rewrites a scalar that has the wrong JSON type as the JSON type of t, such as 1 as "1" or "on" as true.
// The result is empty if that is not possible.
func convertScalar(data json.RawMessage, t reflect.Type) json.RawMessage {
	switch text := strings.TrimSpace(scalarText(data)); {
	case data[0] == '{', data[0] == '[': // not a scalar
	case t.Kind() == reflect.String, t.String() == stringListTypeName:
		return []byte(`"` + string(data) + `"`)
	case t.Kind() == reflect.Bool:
		return []byte(booleans[strings.ToLower(text)])
	case numberPattern.MatchString(text) && t.String() != sizeTypeName:
		return []byte(strings.TrimSuffix(text, ".0")) // but not 1.000, which may mean a thousand
	}
	return nil
}

// warnIfSuspicious reports a value that decodes, but not as intended.
func (d *decoder) warnIfSuspicious(field string, data json.RawMessage, t reflect.Type) {
	text := scalarText(data)
	n, _ := strconv.ParseInt(text, 10, 64) // 0 unless the value is a number without a unit
	switch {
	case string(data) == "null" && !d.forSite:
		d.warn(lint.EmptyOption, field, "empty: give it a value, or remove it")
	case t == durationType && !d.isMeantAsNanoseconds(time.Duration(n)):
		d.warn(
			lint.Defect, field, `%s, because a number without a unit is nanoseconds: add the unit, as in "%ds"`,
			time.Duration(n), n,
		)
	case t.String() == sizeTypeName && n > 0 && n < 100:
		d.warn(lint.Defect, field, "%d bytes: add a unit, as in %[1]dMiB, or %[1]dB if that is meant", n)
	case t.String() == sizeTypeName && sizeWarning(text) != "":
		d.warn(lint.Defect, field, "%s", sizeWarning(text))
	}
}

// isMeantAsNanoseconds reports whether a number without a unit gives a round duration, as those in Caddy's JSON do. A
// month in seconds gives 2.592ms, and in milliseconds 2.592s.
func (d *decoder) isMeantAsNanoseconds(span time.Duration) bool {
	precision := time.Millisecond
	if span > time.Second && !d.forSite { // for a site, the Caddyfile adapter writes every duration as a number
		precision = 10 * time.Millisecond
	}
	return span%precision == 0
}

var (
	// thousands matches a number whose commas are all thousands separators.
	thousands = regexp.MustCompile(`^[1-9]\d{0,2}(,\d{3})+([^\d,]|$)`)
	// partialByte matches a number of bytes with a decimal fraction.
	partialByte = regexp.MustCompile(`(?i)^\d*\.\d+\s*b?$`)
)

// sizeWarning explains a valid size whose separators are misread, or returns "".
func sizeWarning(text string) string {
	if (strings.Contains(text, ",") && !thousands.MatchString(text)) || partialByte.MatchString(text) {
		const minWithoutUnit = 1
		n, _ := ParseSize(text, minWithoutUnit)
		return fmt.Sprintf("%d bytes, because a comma separates thousands and a point decimals: write it like 1.5KB", n)
	}
	return ""
}
