package traffic

import (
	"slices"
	"sort"
)

// Times and durations in frames are seconds.
const (
	tick   = 10 // between two samples
	minute = 60
	hour   = 60 * minute
	day    = 24 * hour
)

// frameWidths are the widths of frames. Each is a multiple of the one before.
var frameWidths = [...]int64{tick, minute, 5 * minute, 15 * minute, hour, 3 * hour, 12 * hour}

// coarsening merges the frames that are older than an age into frames of a width.
type coarsening struct{ width, age int64 }

// coarsenings are the losses of resolution, the least harmful first. The first one always applies, the others as far
// as the budget requires.
var coarsenings = [...]coarsening{
	{minute, hour},
	{5 * minute, 6 * hour},
	{minute, 15 * minute},
	{5 * minute, hour},
	{15 * minute, 6 * hour},
	{minute, 0},
	{hour, 6 * hour},
	{15 * minute, hour},
	{5 * minute, 15 * minute},
	{hour, hour},
	{3 * hour, 6 * hour},
	{5 * minute, 0},
	{3 * hour, hour},
	{15 * minute, 0},
	{12 * hour, hour},
	{hour, 0},
	{3 * hour, 0},
}

// maxSeries bounds the series of a history. Further ones are counted together, under overflowName. Beyond half of
// the limit, new upstreams count only for their service, which leaves room for routes and services.
const (
	maxSeries    = 40_000
	overflowName = "(other)"
)

// series is an entry in the table of a history. A free entry is zero.
type series struct {
	Key  Key
	Last int64 // the latest time at which it has counts
}

// history has the frames of a set of series. A series is what is counted, such as a route or an upstream. A frame holds
// the counts of all series for one interval of time.
type history struct {
	budget int // for frames, in bytes

	series  []series // by ID
	ids     map[Key]uint32
	freeIDs []uint32 // the IDs of the free entries in series
	frames  []frame  // sorted, and without overlaps
	size    int      // of frames, in bytes
	writer  recordWriter
}

func newHistory(budget int) *history { return &history{budget: budget, ids: map[Key]uint32{}} }

// ensureSeries returns the ID of a series, adds the series if necessary, and records that it has counts at the time
// countedAt. If there are too many series, it returns the ID of a broader one; see maxSeries.
func (h *history) ensureSeries(key Key, countedAt int64) uint32 {
	id, ok := h.ids[key]
	if !ok && len(h.ids) >= maxSeries/2 {
		key.Address = "" // count the upstream for its service instead
		id, ok = h.ids[key]
	}
	if !ok && len(h.ids) >= maxSeries {
		key = Key{Kind: key.Kind, Name: overflowName}
		id, ok = h.ids[key]
	}

	if !ok {
		id = h.allocateID()
		h.ids[key] = id
		h.series[id].Key = key
	}

	h.series[id].Last = max(h.series[id].Last, countedAt, 1) // 0 would mark the entry as free
	return id
}

// allocateID returns the ID of a free entry in h.series, which it appends if there is none.
func (h *history) allocateID() uint32 {
	if n := len(h.freeIDs); n > 0 {
		id := h.freeIDs[n-1]
		h.freeIDs = h.freeIDs[:n-1]
		return id
	}
	h.series = append(h.series, series{})
	return uint32(len(h.series) - 1)
}

// framesOverlapping returns the indexes of the frames that overlap an interval.
func (h *history) framesOverlapping(from, to int64) (first, end int) {
	first = sort.Search(len(h.frames), func(i int) bool { return h.frames[i].end() > from })
	end = sort.Search(len(h.frames), func(i int) bool { return h.frames[i].Start >= to })
	return first, max(first, end)
}

// replaceFrames replaces h.frames[first:end], and keeps h.size up to date.
func (h *history) replaceFrames(first, end int, with ...frame) {
	for _, f := range h.frames[first:end] {
		h.size -= f.size()
	}
	for _, f := range with {
		h.size += f.size()
	}
	h.frames = slices.Replace(h.frames, first, end, with...)
}

// commitFrame stores the records that were written to h.writer as the frame that contains the time at.
func (h *history) commitFrame(at int64) {
	h.insert(frame{Start: roundDown(at, tick), Width: tick, Data: h.writer.finish()})
}

// insert merges a frame with those that it overlaps. Of two such frames, the wider one contains the other.
func (h *history) insert(f frame) {
	if len(f.Data) == 0 {
		return
	}

	first, end := h.framesOverlapping(f.Start, f.end())
	if first < end {
		old := h.frames[first]
		data := h.writer.merge(append([]frame{f}, h.frames[first:end]...))
		f = frame{Start: min(old.Start, f.Start), Width: max(old.Width, f.Width), Data: data}
	}
	h.replaceFrames(first, end, f)
}

// compact merges frames into wider ones until they fit the memory budget. If that is not enough, it drops those
// farthest from now.
func (h *history) compact(now int64) {
	for step, c := range coarsenings {
		isMandatory := step == 0
		for i := 0; i < len(h.frames) && (isMandatory || h.size > h.budget); i++ {
			h.coarsenAt(i, c, now)
		}
	}

	for h.size > h.budget {
		h.dropFarthest(now)
	}
}

// coarsenAt merges the i-th frame, and those after it in the same interval of c.width, into one frame. It does nothing
// if the frame is wide enough already, or if that interval is too recent.
func (h *history) coarsenAt(i int, c coarsening, now int64) {
	merged := frame{Start: roundDown(h.frames[i].Start, c.width), Width: c.width}
	if h.frames[i].Width >= c.width || distance(merged, now) < c.age {
		return
	}
	_, end := h.framesOverlapping(merged.Start, merged.end())
	merged.Data = h.writer.merge(h.frames[i:end])
	h.replaceFrames(i, end, merged)
}

// dropFarthest removes the first or the last frame, whichever is farther from now.
func (h *history) dropFarthest(now int64) {
	last := len(h.frames) - 1
	if distance(h.frames[last], now) > distance(h.frames[0], now) {
		h.replaceFrames(last, last+1)
	} else {
		h.replaceFrames(0, 1)
	}
}

// distance is the time between a frame and now, or negative if it contains now. A frame is in the future after the
// clock was set back.
func distance(f frame, now int64) int64 { return max(now-f.end(), f.Start-now-1) }

// expire drops the frames that are more than a day from now, and the series that only they had.
func (h *history) expire(now int64) {
	first, end := h.framesOverlapping(now-day, now+day)
	if first == 0 && end == len(h.frames) {
		return
	}

	h.replaceFrames(end, len(h.frames))
	h.replaceFrames(0, first)
	for id := range h.series {
		s := &h.series[id]
		// A time in the far future, from a wrong clock, must not keep the series forever.
		s.Last = min(s.Last, now+day+frameWidths[len(frameWidths)-1])
		if s.Last != 0 && (len(h.frames) == 0 || s.Last < h.frames[0].Start) {
			delete(h.ids, s.Key)
			*s = series{}
			h.freeIDs = append(h.freeIDs, uint32(id))
		}
	}
}

// roundDown rounds t down to a multiple of step, even if t is negative.
func roundDown(t, step int64) int64 { return t - (t%step+step)%step }

func roundUp(t, step int64) int64 { return roundDown(t+step-1, step) }
