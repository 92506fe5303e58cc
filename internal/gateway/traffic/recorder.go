package traffic

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/event/tail"
)

// The memory budgets of the two histories, in bytes. With names, meters and failures, a recorder holds less than 32 MiB
// for 10,000 routes and 10,000 services, which the garbage collector may double.
const (
	totalsBudget  = 3 << 20
	detailsBudget = 25 << 19 // 12.5 MiB
)

// Recorder keeps the statistics and the failed requests of one node. Its methods may be called from any goroutine.
type Recorder struct {
	// Events are saved and merged together with the statistics.
	Events event.Log

	queueMu sync.Mutex
	queue   []changedMeter

	failures  failureLog
	keys      keyLog
	consumers consumerLog

	mu               sync.Mutex
	namespaceHistory *history // of namespaces; separate, so that many routes do not cost them resolution
	detailHistory    *history // of routes and services
	sampledAt        int64    // in Unix seconds
	noExpiryTicks    int      // for how many more ticks nothing expires, because the clock has jumped
	historyVersion   uint64   // increases with each change of the histories
}

// changedMeter is a meter, the live counters of one route or service, that has counted something since its last sample.
type changedMeter struct {
	key   Key
	meter *Meter
}

// NewRecorder returns an empty recorder.
func NewRecorder() *Recorder {
	return &Recorder{
		namespaceHistory: newHistory(totalsBudget), detailHistory: newHistory(detailsBudget),
		consumers: consumerLog{completeFrom: time.Now().Unix()},
	}
}

// RecordFailure keeps a failed request.
func (r *Recorder) RecordFailure(e *tail.Event) { r.failures.add(e) }

// flushMeters moves what the meters have counted into the histories, as a frame: the counts of one span of time. now is
// in Unix seconds. The caller holds mu.
func (r *Recorder) flushMeters(now int64) {
	// The timer fires just after the end of a frame, so the counts normally belong to the frame that began at the last
	// sample. If that sample is too long ago, or in the future, they belong to the present.
	countedAt := r.sampledAt
	elapsed := now - r.sampledAt
	if elapsed < 0 || elapsed > 2*tick {
		countedAt = now
	}

	if r.sampledAt != 0 && max(elapsed, -elapsed) > hour { // the clock has jumped
		r.noExpiryTicks = hour / tick
	}
	r.sampledAt = now

	r.queueMu.Lock()
	queue := r.queue
	r.queue = make([]changedMeter, 0, len(queue))
	r.queueMu.Unlock()

	if len(queue) > 0 {
		r.historyVersion++
		namespaceSums := r.recordDetails(queue, countedAt)
		r.recordTotals(namespaceSums, countedAt)
	}
	r.namespaceHistory.compact(now)
	r.detailHistory.compact(now)
}

// recordDetails moves the counts of the queued meters into a frame of routes and services, and returns the sums of the
// routes by namespace.
func (r *Recorder) recordDetails(queue []changedMeter, countedAt int64) map[string]*Counts {
	// A frame's records must be written in the order of their series IDs. So each sort key has the ID in its high 32
	// bits, and the index in queue in its low ones.
	order := make([]uint64, len(queue))
	for i := range queue {
		order[i] = uint64(r.detailHistory.ensureSeries(queue[i].key, countedAt))<<32 | uint64(i)
	}
	slices.Sort(order)

	namespaces := map[string]*Counts{}
	counts := new(Counts)
	for _, sortKey := range order {
		seriesID, queueIndex := uint32(sortKey>>32), uint32(sortKey)
		item := &queue[queueIndex]
		item.meter.queued.Store(false) // first, so that a request that is counted meanwhile queues it again
		*counts = Counts{}
		item.meter.drainTo(counts)
		r.detailHistory.writer.write(seriesID, counts)

		if item.key.Kind == Route {
			total := namespaces[item.key.Namespace]
			if total == nil {
				total = new(Counts)
				namespaces[item.key.Namespace] = total
			}
			total.add(counts)
		}
	}

	r.detailHistory.commitFrame(countedAt)
	return namespaces
}

// recordTotals adds a frame with the sums of the namespaces.
func (r *Recorder) recordTotals(namespaces map[string]*Counts, at int64) {
	type record struct {
		id     uint32
		counts *Counts
	}

	records := make([]record, 0, len(namespaces))
	for name, c := range namespaces {
		id := r.namespaceHistory.ensureSeries(Key{Kind: Namespace, Namespace: name}, at)
		records = append(records, record{id: id, counts: c})
	}
	slices.SortFunc(records, func(a, b record) int { return cmp.Compare(a.id, b.id) })

	for _, rec := range records {
		r.namespaceHistory.writer.write(rec.id, rec.counts)
	}
	r.namespaceHistory.commitFrame(at)
}

// Tick takes a sample and drops expired data. After the clock has jumped it keeps all data for an hour, in case the
// clock is corrected.
func (r *Recorder) Tick(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.flushMeters(now.Unix())

	if r.noExpiryTicks > 0 {
		r.noExpiryTicks--
		return
	}
	r.namespaceHistory.expire(now.Unix())
	r.detailHistory.expire(now.Unix())
}

// Start loads the saved statistics from the file at path, unless path is empty. The function that it returns takes
// samples and saves them until its context ends, and then once more.
func (r *Recorder) Start(path string, logger func() *zap.Logger) func(context.Context) {
	file := &fileSaver{recorder: r, path: path, logger: logger}
	file.load()
	r.Tick(time.Now()) // the first frame begins

	return func(ctx context.Context) {
		for ctx.Err() == nil {
			nextSample := time.Unix(roundDown(time.Now().Unix(), tick)+tick, 0) // the next multiple of tick
			select {
			case <-time.After(time.Until(nextSample)):
			case <-ctx.Done():
			}
			r.Tick(time.Now())
			r.Events.ForgetResolved()
			file.saveIfDue()
		}
		r.Tick(time.Now())
		file.save()
	}
}
