package ratelimit

import (
	"encoding/binary"
	"fmt"
	"regexp"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"
	_ "time/tzdata" // container images often have no zone database

	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
)

// IsCalendarPeriod reports whether a window is the name of a calendar period.
func IsCalendarPeriod(window string) bool {
	return slices.Contains([]string{"day", "week", "month"}, window)
}

// Calendar divides time into days, weeks from Monday, or months.
type Calendar struct {
	unit    string
	zone    *time.Location
	current atomic.Pointer[period]
}

// period is one day, week or month. Times are Unix seconds.
type period struct {
	start, end int64
	// date is the first date after the period, as midnight UTC. It is the same in all zones, so that a change of the
	// zone keeps the counts.
	date int64
}

var (
	calendars sync.Map //nolint:gochecknoglobals // of *Calendar by unit and zone; loading a zone reads a file
	zoneName  = regexp.MustCompile(`^[A-Z][\w+-]*(/[A-Z][\w+-]*)*$`)
)

// LoadCalendar returns the calendar of a unit that [IsCalendarPeriod] accepts, in an IANA time zone. The default is
// UTC. The error continues a sentence that begins with the name of the zone's option.
func LoadCalendar(unit, zone string) (*Calendar, error) {
	key := [2]string{unit, zone}
	if c, ok := calendars.Load(key); ok {
		return c.(*Calendar), nil
	}

	location, err := time.LoadLocation(zone)
	sameOnAllNodes := zone == "" || (zone != "Local" && zoneName.MatchString(zone))
	if err != nil || !sameOnAllNodes {
		return nil, fmt.Errorf("must be an IANA time zone such as Europe/Berlin, not %.100q", zone)
	}
	c, _ := calendars.LoadOrStore(key, &Calendar{unit: unit, zone: location})
	return c.(*Calendar), nil
}

// Rule returns the rule that lets limit requests pass in each period.
func (c *Calendar) Rule(limit int) Rule {
	r := NewRule(limit, 0, MaxWindow)
	r.calendar = c
	return r
}

// Length returns the length of the current period.
func (c *Calendar) Length() time.Duration {
	p := c.periodAt(clock.Now().Unix())
	return time.Duration(p.end-p.start) * time.Second
}

// periodAt returns the period of a Unix time. It searches for the bounds, because some zones skip or repeat midnight.
func (c *Calendar) periodAt(now int64) *period {
	if p := c.current.Load(); p != nil && p.start <= now && now < p.end {
		return p
	}

	const maxPeriodSeconds = 33 * 24 * 60 * 60
	p := &period{date: c.dateAfter(now)}
	p.start = now - int64(sort.Search(maxPeriodSeconds, func(i int) bool {
		return c.dateAfter(now-int64(i)-1) < p.date
	}))
	p.end = now + int64(sort.Search(maxPeriodSeconds, func(i int) bool {
		return c.dateAfter(now+int64(i)) > p.date
	}))
	c.current.Store(p)
	return p
}

// dateAfter returns the first date after the period of a Unix time, in the form of [period.date].
func (c *Calendar) dateAfter(now int64) int64 {
	local := time.Unix(now, 0).In(c.zone)
	year, month, day := local.Date()
	switch c.unit {
	case "month":
		month++
		day = 1
	case "week":
		day += 7 - (int(local.Weekday())+6)%7 // to the next Monday
	default:
		day++
	}
	return time.Date(year, month, day, 0, 0, 0, 0, time.UTC).Unix()
}

// currentKey returns the key of the counter in which a claim counts now. For a calendar period it also returns the time
// left, and the time, on the clock of now, at which the period will have ended in every zone.
func (r *Rule) currentKey(key Key, now int64) (_ Key, left time.Duration, expires int64) {
	if r.calendar == nil {
		return key, 0, 0
	}

	wall := clock.Now()
	p := r.calendar.periodAt(wall.Unix())
	left = time.Unix(p.end, 0).Sub(wall)
	expires = now + int64(time.Unix(p.date, 0).Sub(wall)+lastZoneDelay)
	return key.withDate(p.date), left, expires
}

// lastZoneDelay is how long after midnight UTC a date has begun in every zone.
const lastZoneDelay = 13 * time.Hour

// withDate returns the key of the counter for the period that ends at a date.
func (k Key) withDate(date int64) Key {
	binary.LittleEndian.PutUint64(k[8:], binary.LittleEndian.Uint64(k[8:])^uint64(date)) //nolint:gosec // any bits
	return k
}
