package traffic

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/event"
)

// The budgets, in bytes, for the frames (the counts of one period) that are handed over. They leave half of a 4 MiB
// message for names, failures and keys.
const (
	handoverTotalsBudget  = 1 << 19
	handoverDetailsBudget = 3 << 19
)

// HandOver gives the statistics of a node that leaves the cluster to another node: it calls send with a message for
// that node's [Recorder.TakeOver]. The recorder must have stopped, and id and name are those of its node.
//
// After a success, it rewrites the statistics file at path with only the events and the runs of scheduled jobs, so that
// no request counts twice if the node returns. path may be empty.
func (r *Recorder) HandOver(id, name, path string, send func(message []byte) error) error {
	message, err := r.handoverMessage(id, name)
	if err != nil {
		return err
	}
	if err := send(message); err != nil {
		return err
	}
	if path == "" {
		return nil
	}

	saver := fileSaver{recorder: NewRecorder(), path: path}
	saver.recorder.Events.Restore(r.Events.Events(), r.Events.Runs(event.MaxRuns))
	_, err = saver.write()
	return err
}

// handoverMessage encodes the counts, failures and key uses of the node with the given ID and name. It shrinks r's own
// histories, so that they fit into the message.
func (r *Recorder) handoverMessage(id, name string) ([]byte, error) {
	// The new recorder shares the histories with r.
	handed := &Recorder{namespaceHistory: r.namespaceHistory, detailHistory: r.detailHistory}
	for _, failure := range r.failures.all() {
		if failure.NodeName == "" { // otherwise, it was taken over from another node
			failure.Node = id
			failure.NodeName = name
		}
		handed.RecordFailure(&failure)
	}
	handed.mergeKeyUses(r.keys.list())

	r.mu.Lock()
	defer r.mu.Unlock()
	r.namespaceHistory.budget = handoverTotalsBudget
	r.detailHistory.budget = handoverDetailsBudget
	r.flushMeters(time.Now().Unix()) // shrinks the histories to the new budgets

	var message bytes.Buffer
	err := handed.encode(&message)
	return message.Bytes(), err
}

// TakeOver adds the counts, failures and key uses of a node that has left.
func (r *Recorder) TakeOver(message []byte) error {
	handed := NewRecorder()
	if err := handed.decode(bytes.NewReader(message), int64(len(message))); err != nil {
		return err
	}

	for _, e := range handed.failures.all() {
		r.RecordFailure(&e)
	}
	r.mergeKeyUses(handed.keys.list())

	r.mu.Lock()
	defer r.mu.Unlock()
	r.namespaceHistory.absorb(handed.namespaceHistory)
	r.detailHistory.absorb(handed.detailHistory)
	r.historyVersion++ // the histories have changed
	return nil
}

// absorb adds the frames of another history, whose series have other IDs.
func (h *history) absorb(other *history) {
	for _, f := range other.frames {
		records := map[uint32]*Counts{}
		for r := (recordReader{rest: f.Data}); r.next(); {
			// Several of the other history's series may get the same ID, so their counts are added up.
			id := h.ensureSeries(other.series[r.id].Key, f.end()-1)
			if records[id] == nil {
				records[id] = new(Counts)
			}
			r.addTo(records[id])
		}

		for _, id := range slices.Sorted(maps.Keys(records)) {
			h.writer.write(id, records[id])
		}
		h.insert(frame{Start: f.Start, Width: f.Width, Data: h.writer.finish()})
	}
}
