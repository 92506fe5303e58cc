package ratelimit

import "time"

// SaveOften saves the counts now, and then every second in which they have changed, until done is closed. It is for a
// process that has been told to stop, and may be killed before its last request ends.
func (l *Limiter) SaveOften(done <-chan struct{}) {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()

	var savedVersion uint64
	for {
		if countsVersion := l.changeVersion(); countsVersion != savedVersion {
			savedVersion = countsVersion
			l.saveSoon()
		}
		select {
		case <-ticker.C:
		case <-done:
			return
		}
	}
}
