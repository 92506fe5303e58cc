// Package schedule parses the schedules of recurring jobs, and makes sure that each run takes place once in a cluster.
//
// schedule.go and expand.go parse schedules and handle daylight saving time. keeper.go runs the jobs, and makes up for
// missed runs.
package schedule

import (
	"errors"
	"fmt"
	"strings"
	"time"
	_ "time/tzdata" // nodes must agree, and container images often have no zone database

	cron "github.com/netresearch/go-cron"
)

// syntax has five fields, as in crontab(5): if both the day of the month and that of the week are restricted, either is
// enough. An interval such as @every 10m runs at its multiples since 1970, so that all nodes agree on the times.
const syntax = cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow |
	cron.Descriptor | cron.DowOrDom | cron.StepWildcard | cron.StrictDays | cron.AlignEvery

// Schedule is when something runs.
type Schedule struct {
	times cron.ScheduleWithPrev
	// zone is set if local times that occur twice in it count only the first time.
	zone *time.Location
}

// everyHour is the hours field of a schedule that runs around the clock.
const everyHour = 1<<24 - 1

// Parse reads a schedule, such as "30 3 * * *", "TZ=Europe/Berlin 0 9 * * mon-fri", "@daily" or "@every 10m".
// Without a time zone it is in UTC.
func Parse(text string) (Schedule, error) {
	text, err := rewriteForCron(text)
	if err != nil {
		return Schedule{}, err
	}

	parser := cron.MustNewParser(syntax)
	parsed, err := parser.Parse(text)
	if err != nil {
		return Schedule{}, explainParseError(parser, text, err)
	}

	switch times := parsed.(type) {
	case *cron.SpecSchedule:
		// A job that runs in every hour also runs in the hour that is repeated when the clocks go back, so it needs no
		// zone. The parser's time.Local means that the text names no zone.
		if times.Hour&everyHour == everyHour || times.Location == time.Local {
			return Schedule{times: times}, nil
		}
		return Schedule{times: times, zone: times.Location}, nil
	case cron.AlignedSchedule:
		return Schedule{times: times}, nil
	}
	return Schedule{}, errors.New("its run times would differ between nodes")
}

// cronFields are the five fields of a schedule, with their valid values for messages.
var cronFields = [...]struct{ name, values string }{
	{"minutes", "0 to 59"},
	{"hours", "0 to 23"},
	{"days", "1 to 31"},
	{"months", "1 to 12, or jan to dec"},
	{"weekdays", "0 to 7, or sun to sat"},
}

// explainParseError returns an error that names the invalid field, which it finds by parsing each field alone.
// Otherwise it returns the innermost cause of err.
func explainParseError(parser cron.Parser, text string, err error) error {
	_, words := cutZone(text)
	if len(words) == len(cronFields) {
		for i, word := range words {
			if fieldErr := checkField(parser, i, word); fieldErr != nil {
				return fieldErr
			}
		}
	}

	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return err
}

// checkField returns an error that explains why word is invalid as cronFields[i], or nil if it is valid.
func checkField(parser cron.Parser, i int, word string) error {
	words := []string{"*", "*", "*", "*", "*"}
	words[i] = word
	onlyThisField := strings.Join(words, " ")
	if _, err := parser.Parse(onlyThisField); err == nil {
		return nil
	}

	// If the field is valid with lenient steps, its only fault is a step that is too large, as in */90.
	field := cronFields[i]
	lenient := cron.MustNewParser(syntax | cron.LenientSteps)
	if _, err := lenient.Parse(onlyThisField); err == nil {
		return fmt.Errorf(
			"the step of %s exceeds its range of %s; for an interval, use a form like @every 90m or @every 2d",
			word,
			field.name,
		)
	}
	return fmt.Errorf("%s is wrong: %s are %s", word, field.name, field.values)
}

// Next returns the first run time after t.
func (s Schedule) Next(t time.Time) time.Time {
	t = s.times.Next(t.UTC())
	for s.isRepeated(t) {
		t = s.times.Next(t)
	}
	return t
}

// LastAtOrBefore returns the last run time at or before t. All times are whole seconds.
func (s Schedule) LastAtOrBefore(t time.Time) time.Time {
	t = s.times.Prev(t.UTC().Truncate(time.Second).Add(time.Second))
	for s.isRepeated(t) {
		t = s.times.Prev(t)
	}
	return t
}

// isRepeated reports whether the local time of t has already occurred, before the clocks went back.
func (s Schedule) isRepeated(t time.Time) bool {
	if s.zone == nil || t.IsZero() {
		return false
	}

	t = t.In(s.zone)
	transition, _ := t.ZoneBounds()
	if transition.IsZero() {
		return false
	}
	_, offsetBefore := transition.Add(-time.Second).Zone()
	_, offsetAfter := t.Zone()
	return t.Sub(transition) < time.Duration(offsetBefore-offsetAfter)*time.Second
}
