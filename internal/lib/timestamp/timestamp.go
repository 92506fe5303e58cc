// Package timestamp is the one parser of the times that users write: in resources, flags, query parameters and scripts.
package timestamp

import (
	"cmp"
	"errors"
	"regexp"
	"time"
)

// withZone matches RFC 3339, and its variants that databases, git, date, Python and Go print.
var withZone = regexp.MustCompile(`(?i)^` +
	`(\d{4}-\d\d-\d\d)[T ]` + // the date
	`(\d\d?:\d\d)(:\d\d(?:[.,]\d+)?)? ?` + // hours and minutes; seconds
	`(?:Z|UTC|GMT|([+-]\d\d)(?::?(\d\d))?(?: [A-Z]{3,5})?)$`) // the offset's hours; its minutes; Go adds a name

// Parse parses a time with its zone, such as 2030-12-31T18:00:00Z or 2030-12-31 19:00 +0100, or a date, which means the
// start of that day in UTC. A time without a zone is an error, because the writer's zone is unknown.
func Parse(text string) (time.Time, error) {
	if date, err := time.Parse(time.DateOnly, text); err == nil {
		return date, nil
	}

	groups := withZone.FindStringSubmatch(text)
	if groups == nil {
		return time.Time{}, errors.New("neither a time with a zone nor a date")
	}

	date := groups[1]
	clock := groups[2] + cmp.Or(groups[3], ":00")
	offset := cmp.Or(groups[4], "+00") + ":" + cmp.Or(groups[5], "00")
	t, err := time.Parse(time.RFC3339, date+"T"+clock+offset)
	return t.UTC(), err
}

// lostPlus matches the end of a time of day, and an offset that begins with a space instead of a sign.
var lostPlus = regexp.MustCompile(`(:\d\d(?:[.,]\d+)? ?) (\d)`)

// RestorePlus returns the value of a query parameter with the + of its offset, which arrives as a space unless the
// client has escaped it.
func RestorePlus(value string) string { return lostPlus.ReplaceAllString(value, "$1+$2") }
