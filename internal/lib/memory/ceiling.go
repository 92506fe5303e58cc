package memory

import (
	"slices"
	"time"
)

// fillTime is how long a new request may take to fill its buffers.
const fillTime = 3 * time.Second

// ceilingKeeper finds the ceiling for the estimates of the [crowd]. It belongs to the goroutine of Signal.watch.
type ceilingKeeper struct {
	recent []pastCeiling // of the last fillTime

	// These are as of the first check after the last collection.
	live      uint64
	footprint uint64
	estimates int64
}

type pastCeiling struct {
	at      time.Time
	ceiling int64
}

// next returns the ceiling for a new reading, and the sum of the estimates at that time.
func (k *ceilingKeeper) next(r Reading, estimates int64) int64 {
	if r.live != k.live || k.recent == nil {
		k.live = r.live
		k.footprint = r.footprint()
		k.estimates = estimates
	}

	// Occupied is up to date, but includes garbage. The footprint has none, but is as old as the last collection. Each
	// errs on the safe side, so the better one counts.
	most := int64(r.percent(crowdPercent))
	byOccupied := estimates + most - int64(r.Occupied)
	byFootprint := k.estimates + most - int64(max(k.footprint, r.footprint()))
	ceiling := max(byOccupied, byFootprint)

	// This reading may have missed what the newest requests will hold, so earlier ceilings still apply.
	k.recent = slices.DeleteFunc(k.recent, func(past pastCeiling) bool { return time.Since(past.at) > fillTime })
	k.recent = append(k.recent, pastCeiling{at: time.Now(), ceiling: ceiling})
	for _, past := range k.recent {
		ceiling = min(ceiling, past.ceiling)
	}

	// A node whose tables fill most of its memory still has room for some transfers.
	return max(ceiling, int64(r.Allowance()))
}
