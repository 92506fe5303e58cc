package builtin

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// maxDateLength is the length of the longest string that can be a date, in bytes.
const maxDateLength = 1024

var (
	// isoDate matches the date format of ECMA-262 in lowercased input. The colon in the UTC offset is optional.
	isoDate = regexp.MustCompile(
		`^(\d{4}|[+-]\d{6})(?:-(\d\d)(?:-(\d\d))?)?(?:t(\d\d):(\d\d)(?::(\d\d)(?:[.,](\d+))?)?(z|[+-]\d\d(?::?\d\d)?)?)?$`,
	)
	// dateToken matches one token of a non-ISO date: a time, a number, a word, a comment or a single character.
	dateToken = regexp.MustCompile(
		`(?s)(\d+):(\d\d?)(?::(\d\d?)(?:\.(\d+))?)?|\d+|\pL+|\([^()]*(?:\([^()]*\)[^()]*)*\)|.`,
	)
	// dateOffset matches an offset from UTC.
	dateOffset = regexp.MustCompile(`^([+-])(\d\d??)(?::?(\d\d))?\b`)
)

// dateFields holds the parsed fields of a date string.
type dateFields struct {
	year, month, day, hour, minute, second, milli int

	hasZone bool // false for local time
	offset  int  // in minutes
}

// parseDate implements Date.parse. It accepts the ECMA-262 format and the additional formats of V8, such as HTTP and
// email dates, "2021-04-18 10:00" and "4/18/2021 10:00 PM".
func parseDate(s string, zone *time.Location) float64 {
	if len(s) > maxDateLength {
		return math.NaN()
	}

	s = strings.ToLower(s)
	var d dateFields
	var ok bool
	if m := isoDate.FindStringSubmatch(s); m != nil {
		ok = d.readISO(m)
	} else {
		ok = d.readLegacy(s)
	}

	isEndOfDay := d.hour == 24 && d.minute+d.second+d.milli == 0
	validDay := 1 <= d.month && d.month <= 12 && 1 <= d.day && d.day <= 31
	validHour := d.hour <= 23 || isEndOfDay
	validTime := validHour && d.minute <= 59 && d.second <= 59
	if !ok || !validDay || !validTime {
		return math.NaN()
	}

	instant := time.Date(d.year, time.Month(d.month), d.day, d.hour, d.minute-d.offset, d.second, 0, time.UTC)
	t := float64(instant.Unix())*1000 + float64(d.milli)

	if !d.hasZone {
		t = toUTC(t, zone)
	}
	if math.Abs(t) > maxTimeValue {
		return math.NaN()
	}
	return t
}

// dateNumber parses a string of digits. It returns 0 for "". On overflow, it returns a number that is too large for any
// date field.
func dateNumber(s string) int {
	n, _ := strconv.ParseInt(s, 10, 24)
	return int(n)
}

// setTime sets the time of day from m, which holds the hours, minutes, seconds and fraction of a second.
func (d *dateFields) setTime(m []string) {
	d.hour = dateNumber(m[0])
	d.minute = dateNumber(m[1])
	d.second = dateNumber(m[2])
	d.milli = dateNumber((m[3] + "000")[:3])
}

// readOffset stores the UTC offset at the start of s in d. It returns the number of bytes read, or 0 if s does not
// start with a valid offset.
func (d *dateFields) readOffset(s string) int {
	// The submatches are the sign, the hours and the minutes.
	m := dateOffset.FindStringSubmatch(s)
	if m == nil || dateNumber(m[2]) > 23 || dateNumber(m[3]) > 59 {
		return 0
	}

	sign := dateNumber(m[1] + "1") // "+1" or "-1"
	d.hasZone = true
	d.offset = sign * (dateNumber(m[2])*60 + dateNumber(m[3]))
	return len(m[0])
}

// readISO fills d from the submatches of isoDate: year, month, day, four parts of the time, and the UTC offset. It
// reports whether the year and the offset are valid.
func (d *dateFields) readISO(m []string) bool {
	year, month, day, timeParts, offset := m[1], m[2], m[3], m[4:8], m[8]
	d.year = dateNumber(year)
	d.month = 1
	d.day = 1
	if month != "" {
		d.month = dateNumber(month)
	}
	if day != "" {
		d.day = dateNumber(day)
	}

	d.setTime(timeParts)
	d.hasZone = timeParts[0] == "" || offset == "z" // a date without a time is in UTC
	if year == "-000000" {                          // ECMA-262 forbids the year minus zero
		return false
	}
	return offset == "" || offset == "z" || d.readOffset(offset) > 0
}

// readLegacy fills d from a date that is not in ISO format, and reports whether it is well-formed. Words before the
// first number, such as the weekday, are ignored.
func (d *dateFields) readLegacy(s string) bool {
	var numbers []string
	hasTime := false
	for s != "" {
		match := dateToken.FindStringSubmatch(s)
		token := match[0]
		timeParts := match[1:] // hours, minutes, seconds and fraction; empty unless the token is a time
		rest := s[len(token):]
		sawNumber := hasTime || len(numbers) > 0
		isSign := token[0] == '+' || token[0] == '-'

		switch {
		case timeParts[0] != "": // a time of day
			if hasTime || startsWithDigit(rest) {
				return false
			}
			hasTime = true
			d.setTime(timeParts)
		case startsWithDigit(token):
			numbers = append(numbers, token)
			rest = strings.TrimPrefix(rest, "-") // a separator, not the sign of an offset
		case isSign && (hasTime || d.hasZone): // a UTC offset
			n := d.readOffset(s)
			if n == 0 {
				return false
			}
			rest = s[n:]
		case isDateWord(token):
			known := d.readWord(token, hasTime, sawNumber)
			if !known && (sawNumber || startsWithDigit(rest)) { // an unknown word is allowed only before the numbers
				return false
			}
			if known && !hasTime && !d.hasZone {
				rest = strings.TrimPrefix(rest, "-") // as in 18-Apr-2021
			}
		case sawNumber && strings.Contains("+-):", token): // stray punctuation
			return false
		}
		s = rest
	}

	return d.setDay(numbers)
}

func startsWithDigit(s string) bool { return s != "" && s[0] >= '0' && s[0] <= '9' }

// readWord stores in d the meaning of a month, AM or PM, or a time zone, and reports whether the word is one of these.
// A time zone counts only after a number.
func (d *dateFields) readWord(word string, hasTime, sawNumber bool) bool {
	months := []string{"jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"}
	if i := slices.Index(months, word[:min(3, len(word))]); i >= 0 {
		d.month = i + 1
		return true
	}

	onTwelveHourClock := hasTime && d.hour <= 12
	if onTwelveHourClock && (word == "am" || word == "pm") {
		d.hour %= 12
		if word == "pm" {
			d.hour += 12
		}
		return true
	}

	hours, ok := zoneHours(word)
	if ok && sawNumber {
		d.hasZone = true
		d.offset = hours * 60
	}
	return ok && sawNumber
}

// zoneHours returns the UTC offset for an RFC 5322 or European time zone abbreviation.
func zoneHours(name string) (hours int, ok bool) {
	hours, ok = map[string]int{
		"z": 0, "ut": 0, "utc": 0, "gmt": 0, "wet": 0, "west": 1, "cet": 1, "cest": 2, "eet": 2, "eest": 3,
		"edt": -4, "est": -5, "cdt": -5, "cst": -6, "mdt": -6, "mst": -7, "pdt": -7, "pst": -8,
	}[name]
	return hours, ok
}

// setDay sets the year, month and day from the numbers that are not part of the time of day, and reports whether their
// count is valid. The first number is the year if it cannot be a day. Otherwise the order is month, day, year.
func (d *dateFields) setDay(numbers []string) bool {
	maxNumbers := 3
	if d.month != 0 { // the month was given by name
		maxNumbers = 2
	}
	if len(numbers) == 0 || len(numbers) > maxNumbers {
		return false
	}

	numbers = append(numbers, "1", "1") // missing numbers default to 1
	first := dateNumber(numbers[0])
	yearFirst := first < 1 || first > 31 || len(numbers[0]) > 3
	var year string
	switch {
	case d.month != 0 && yearFirst:
		year = numbers[0]
		d.day = dateNumber(numbers[1])
	case d.month != 0:
		d.day = first
		year = numbers[1]
	case yearFirst:
		year = numbers[0]
		d.month = dateNumber(numbers[1])
		d.day = dateNumber(numbers[2])
	default:
		d.month = first
		d.day = dateNumber(numbers[1])
		year = numbers[2]
	}

	d.year = dateNumber(year)
	if len(year) <= 2 {
		d.year = 1950 + (d.year+50)%100 // two digits stand for 1950 to 2049
	}
	return true
}

// isDateWord reports whether a token of a lowercased date is a word. Non-ASCII text is one unless it is white space.
func isDateWord(token string) bool {
	c := token[0]
	if c >= 0x80 {
		return strings.TrimSpace(token) != ""
	}
	return 'a' <= c && c <= 'z'
}
