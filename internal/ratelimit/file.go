package ratelimit

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/lib/atomicfile"
)

// saveInterval is the time between two saves of the counts.
const saveInterval = time.Minute

// extraSuffix names a second file of counters, which is only read. Releases from 0.3.0 to 0.11.0 wrote it while their
// cluster had a node of 0.2.0, for what format 2 cannot hold.
const extraSuffix = ".extra"

// Keep loads the counts of long windows and the usage totals from the files at a path, if there are any. The function
// that it returns saves them there every minute, and when its context ends. In between, it journals the changes.
//
// If a file exists but cannot be read, [Limiter.FileError] says so. Nothing is saved until a later attempt has read it,
// because that would replace its counts.
func (l *Limiter) Keep(path string, logger func() *zap.Logger) func(context.Context) {
	k := &persister{
		limiter: l, path: path, logger: logger,
		journal: journal{prefix: path + journalInfix},
		unread:  []string{path, path + extraSuffix, path + totalsSuffix, path + journalInfix},
	}
	l.hasJournal.Store(true)
	err := k.loadUnread()
	l.fileError.Store(&err)
	k.savedVersion = l.changeVersion()
	return k.run
}

// FileError returns why the last attempt to load or save the counts has failed, or nil.
func (l *Limiter) FileError() error {
	if err := l.fileError.Load(); err != nil {
		return *err
	}
	return nil
}

// persister is the state of [Limiter.Keep].
type persister struct {
	limiter *Limiter
	path    string
	logger  func() *zap.Logger
	journal journal

	unread       []string // the files that have not been loaded yet; a prefix stands for the journal
	savedVersion uint64   // the limiter's version at the last save
}

// loadUnread loads the files that can be read now, and returns the errors of the others.
func (k *persister) loadUnread() error {
	var errs []error
	k.unread = slices.DeleteFunc(k.unread, func(file string) bool {
		err := k.load(file)
		errs = append(errs, err)
		return err == nil
	})

	hasTotals := func(file string) bool { return file == k.path+totalsSuffix || file == k.journal.prefix }
	k.limiter.totalsUnread.Store(slices.ContainsFunc(k.unread, hasTotals))
	return errors.Join(errs...)
}

// load loads an element of k.unread.
func (k *persister) load(file string) error {
	switch file {
	case k.path + totalsSuffix:
		return k.limiter.loadTotals(file, k.logger)
	case k.journal.prefix:
		return k.journal.load(k.limiter)
	}
	return k.limiter.loadCounters(file, k.logger)
}

// loadCounters loads a file, if there is one. It fails only if the file cannot be read. A damaged one is logged.
func (l *Limiter) loadCounters(path string, logger func() *zap.Logger) error {
	saved, err := os.ReadFile(path) //nolint:gosec // it is in the data directory
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}

	if err := l.mergeFile(saved); err != nil {
		logger().Warn(
			"failed to load rate limit counters; starting from zero", zap.String("file", path), zap.Error(err),
		)
	}
	return nil
}

// run saves the counts each minute in which they have changed, and when saveSoon asks for it. It saves once more when
// ctx ends.
func (k *persister) run(ctx context.Context) {
	l := k.limiter
	ticker := time.NewTicker(saveInterval)
	defer ticker.Stop()

	// The journal has its own goroutine, because a save can take many seconds.
	var journaling sync.WaitGroup
	journaling.Go(func() { k.keepJournal(ctx) })

	for {
		wasAskedFor := false
		select {
		case <-ticker.C:
		case <-l.saveNow:
			wasAskedFor = true
		case <-ctx.Done():
		}

		stopping := ctx.Err() != nil // read before saving, so that a last save follows if ctx ends meanwhile
		if stopping {
			journaling.Wait()
			wasAskedFor = wasAskedFor || len(l.saveNow) > 0
		}

		k.journal.closeFile()
		hasFailed := l.FileError() != nil // a failed attempt is repeated, also if nothing has been counted since
		if wasAskedFor || hasFailed || l.changeVersion() != k.savedVersion || k.journal.hasClosedFiles() {
			k.save()
		}
		if stopping {
			return
		}
	}
}

// keepJournal writes the changes to the journal every second, and once more when ctx ends.
func (k *persister) keepJournal(ctx context.Context) {
	l := k.limiter
	ticker := time.NewTicker(journalInterval)
	defer ticker.Stop()

	for ctx.Err() == nil {
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}

		// While saves fail, nothing would remove the journal, and it would fill the disk.
		if l.FileError() != nil {
			_ = l.encodeUnjournaled(func([]byte) error { return nil }) // only the callback can fail
		} else if err := k.journal.appendChanges(l); err != nil {
			k.reportFailure(err)
			l.saveSoon()
		}
	}
}

// reportFailure records and logs that counts could not be written.
func (k *persister) reportFailure(err error) {
	k.limiter.fileError.Store(&err)
	k.logger().Warn(
		"failed to save rate limit counters; a restart would reset them", zap.Error(err),
		event.TaskStateField("rate limit file"),
	)
}

// save saves the counts, and reports the result. It first loads any file that was unreadable so far, and saves nothing
// while one still is.
func (k *persister) save() {
	l := k.limiter
	err := k.loadUnread()
	version := l.changeVersion()
	if err == nil {
		err = l.saveAll(k.path)
	}
	if err == nil {
		err = k.journal.removeClosedFiles()
	}
	if err != nil {
		k.reportFailure(err)
		return
	}

	failedBefore := l.FileError() != nil
	l.fileError.Store(nil)
	k.savedVersion = version
	if failedBefore {
		k.logger().Info("rate limit counters are saved again", event.TaskStateField("rate limit file"))
	}
}

// saveSoon asks for the file to be saved without waiting for the next minute.
func (l *Limiter) saveSoon() {
	select {
	case l.saveNow <- struct{}{}:
	default:
	}
}

// changeVersion returns a number that changes whenever there is something new to save.
func (l *Limiter) changeVersion() (sum uint64) {
	for i := range l.shards {
		s := &l.shards[i]
		s.mu.Lock()
		sum += s.changes
		s.mu.Unlock()
	}
	return sum + l.totals.changeCount.Load()
}

func (l *Limiter) saveAll(path string) (err error) {
	if l.totals.changeCount.Load() > 0 {
		err = l.saveTotals(path + totalsSuffix)
	}
	return errors.Join(err, l.saveCounters(path))
}

// saveCounters writes the durable counters, which are those of long windows.
func (l *Limiter) saveCounters(path string) error {
	if err := l.writeFile(path); err != nil {
		return err
	}
	return atomicfile.Remove(path + extraSuffix) // its counters are in the file now
}

// writeFile atomically replaces a file with the durable counters. The file begins with the time when it was saved (see
// [Limiter.now]). The messages follow, each preceded by its length.
func (l *Limiter) writeFile(path string) error {
	return atomicfile.Stream(path, atomicfile.Options{}, func(f *os.File) error {
		w := bufio.NewWriter(f)         // Flush returns the first error
		_, _ = w.Write(make([]byte, 8)) // room for the time, which is written last
		_ = l.encodeSnapshot(allProcesses, (*counter).isDurable, func(message []byte) error {
			_, _ = w.Write(binary.AppendUvarint(nil, uint64(len(message))))
			_, err := w.Write(message)
			return err
		})

		if err := w.Flush(); err != nil {
			return err
		}
		_, err := f.WriteAt(binary.LittleEndian.AppendUint64(nil, uint64(l.now())), 0) //nolint:gosec // positive
		return err
	})
}

var errDamagedFile = errors.New("it is damaged")

// mergeFile merges the contents of a file. A window is counted in numbered parts, which keep the numbers that they had
// when the file was saved, so that a restart does not make a request count for longer. If the clock has been set back
// since, the file is treated as if it was saved just now.
func (l *Limiter) mergeFile(saved []byte) error {
	r := reader{rest: saved}
	head := r.bytes(8)
	if r.failed {
		return errDamagedFile
	}

	savedAt := max(int64(binary.LittleEndian.Uint64(head)), 0) //nolint:gosec // any time will do
	for len(r.rest) > 0 {
		message := r.bytes(int(r.numberAtMost(1 << 30))) //nolint:gosec // bounded
		if r.failed {
			return errDamagedFile
		}

		const noSkew = 0 // the parts were numbered by this node's clock
		header, err := l.mergeMessage(message, savedAt, noSkew)
		if err != nil {
			return errDamagedFile
		}
		if header.kind == kindLegacy {
			l.old.loadedLegacy.Store(true)
		}
	}
	return nil
}
