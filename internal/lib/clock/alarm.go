package clock

import (
	"sync"
	"time"
)

// alarm is a function that waits for a time of the clock.
type alarm struct {
	due   time.Time
	timer *time.Timer
}

// alarms has each *alarm that has not been stopped as a key.
var alarms sync.Map //nolint:gochecknoglobals // they belong to the one clock

// At calls f once the clock has reached due, also if [Set] moves it there. The caller must call stop in any case.
func At(due time.Time, f func()) (stop func()) {
	a := &alarm{due: due, timer: time.AfterFunc(due.Sub(Now()), f)}
	alarms.Store(a, nil)
	if Ahead() != 0 { // Set may have just missed the alarm
		a.adjust()
	}

	return func() {
		alarms.Delete(a)
		a.timer.Stop()
	}
}

// adjust makes the alarm follow a change of the clock.
func (a *alarm) adjust() {
	wasPending := a.timer.Stop()
	if wasPending {
		a.timer.Reset(a.due.Sub(Now()))
	}
}

func adjustAlarms() {
	for key := range alarms.Range {
		key.(*alarm).adjust()
	}
}
