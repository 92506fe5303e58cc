package ratelimit

import "encoding/binary"

// Backup passes the totals and the counters that survive a restart to add, as records.
func (l *Limiter) Backup(add func(record []byte) error) error {
	addMessage := func(message []byte) error { return add(l.recordOf(message)) }
	if err := l.encodeSnapshot(allProcesses, (*counter).isDurable, addMessage); err != nil {
		return err
	}
	return l.totals.encode(addMessage, allParts())
}

// recordOf returns a record of a backup or the journal. It has the format of a saved file with one message: the time,
// the message's length, and the message.
func (l *Limiter) recordOf(message []byte) []byte {
	record := binary.LittleEndian.AppendUint64(nil, uint64(l.now()))
	return append(binary.AppendUvarint(record, uint64(len(message))), message...)
}

// Restore merges a record of [Limiter.Backup] into the counts of all nodes. Later counts and resets stay in effect.
func (l *Limiter) Restore(record []byte) error {
	defer l.saveAndResendAll()
	return l.mergeFile(record)
}

// saveAndResendAll schedules all counts to be saved and sent to the other nodes.
func (l *Limiter) saveAndResendAll() {
	l.saveSoon()

	l.mu.Lock()
	defer l.mu.Unlock()
	for _, o := range l.peers {
		o.requestSnapshot()
	}
}
