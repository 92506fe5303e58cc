package traffic

import (
	"bufio"
	"bytes"
	"encoding/gob"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/lib/atomicfile"
)

// A file consists of the line in the constant magic, a gob stream, and the CRC-32 of both. The stream has a fileHeader,
// and then the frames of each history one by one, so that no copy of all of them is needed. A frame holds the counts of
// one interval of time.
const (
	magic       = "dgate statistics 2\n"
	coarseMagic = "dgate statistics 1\n" // its frames have [coarseCounts]
)

// maxFileSize is far more than a recorder writes.
const maxFileSize = 128 << 20

type fileHeader struct {
	Sampled  int64 // when the recorder last took a sample
	Failures []tail.Event
	Series   [2][]series // of the totals, and of the details
	Frames   [2]int      // how many of each history follow
	Keys     []keyTime
	Events   []event.Event
	Runs     []event.Run
}

var errDamaged = errors.New("the file is damaged, or has the format of another release")

// encode writes the recorder's histories, failures, events and keys in the file format.
func (r *Recorder) encode(to io.Writer) error {
	header := fileHeader{Failures: r.failures.all(), Keys: r.keys.list()}
	header.Events = r.Events.Events()
	header.Runs = r.Events.Runs(event.MaxRuns)

	var frames []frame
	r.mu.Lock()
	header.Sampled = r.sampledAt
	for i, h := range [...]*history{r.namespaceHistory, r.detailHistory} {
		header.Series[i] = slices.Clone(h.series)
		header.Frames[i] = len(h.frames)
		frames = append(frames, h.frames...)
	}
	r.mu.Unlock()
	return writeFile(to, &header, frames)
}

// writeFile writes a header and its frames in the file format.
func writeFile(to io.Writer, header *fileHeader, frames []frame) error {
	sum := crc32.NewIEEE()
	w := bufio.NewWriter(io.MultiWriter(to, sum))
	_, _ = w.WriteString(magic) // Flush returns the first error

	enc := gob.NewEncoder(w)
	if err := enc.Encode(header); err != nil {
		return err
	}
	for i := range frames {
		if err := enc.Encode(&frames[i]); err != nil {
			return err
		}
	}
	if err := w.Flush(); err != nil {
		return err
	}

	_, err := to.Write(sum.Sum(nil))
	return err
}

// decode replaces the histories with those of a file, and adds its failures, events and keys. After an error nothing
// has changed.
func (r *Recorder) decode(file io.ReaderAt, size int64) error {
	isOldFormat, err := verifyFile(file, size)
	if err != nil {
		return err
	}

	streamSize := size - int64(len(magic)) - crc32.Size
	dec := gob.NewDecoder(io.NewSectionReader(file, int64(len(magic)), streamSize))
	var header fileHeader
	if dec.Decode(&header) != nil {
		return errDamaged
	}

	histories := [...]*history{newHistory(totalsBudget), newHistory(detailsBudget)}
	for i, h := range histories {
		h.restoreSeries(header.Series[i])
		if err := h.decodeFrames(dec, header.Frames[i], isOldFormat); err != nil {
			return err
		}
	}

	r.Events.Restore(header.Events, header.Runs)
	r.mergeKeyUses(header.Keys)
	for i := range header.Failures {
		r.failures.add(&header.Failures[i])
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.namespaceHistory = histories[0]
	r.detailHistory = histories[1]
	r.sampledAt = header.Sampled
	return nil
}

// restoreSeries gives a new history the series of a file. The index of a series is its ID.
func (h *history) restoreSeries(all []series) {
	h.series = all
	for id, s := range all {
		if s.Last == 0 { // Last is when it last had counts, so this ID is unused
			h.freeIDs = append(h.freeIDs, uint32(id))
		} else {
			h.ids[s.Key] = uint32(id)
		}
	}
}

// decodeFrames reads count frames into a history that has none yet.
func (h *history) decodeFrames(dec *gob.Decoder, count int, isOldFormat bool) error {
	for n := range count {
		var f frame
		if dec.Decode(&f) != nil {
			return errDamaged
		}
		if isOldFormat && !h.writer.upgradeFrame(&f) {
			return errDamaged
		}
		if !h.canAppend(f) {
			return errDamaged
		}
		h.replaceFrames(n, n, f) // appends
	}
	return nil
}

// verifyFile checks the first line and the checksum of a file. isOldFormat is true for format 1.
func verifyFile(file io.ReaderAt, size int64) (isOldFormat bool, _ error) {
	if size < int64(len(magic))+crc32.Size || size > maxFileSize {
		return false, errDamaged
	}

	head := make([]byte, len(magic))
	storedSum := make([]byte, crc32.Size)
	sum := crc32.NewIEEE()
	_, headErr := file.ReadAt(head, 0)
	_, bodyErr := io.Copy(sum, io.NewSectionReader(file, 0, size-crc32.Size))
	_, sumErr := file.ReadAt(storedSum, size-crc32.Size)
	if err := errors.Join(headErr, bodyErr, sumErr); err != nil {
		return false, err
	}

	isOldFormat = string(head) == coarseMagic
	if (!isOldFormat && string(head) != magic) || !bytes.Equal(storedSum, sum.Sum(nil)) {
		return false, errDamaged
	}
	return isOldFormat, nil
}

// canAppend reports whether a frame is valid as the next one.
func (h *history) canAppend(f frame) bool {
	wellFormed := slices.Contains(frameWidths[:], f.Width) && f.Start%f.Width == 0 && f.end() >= f.Start
	inOrder := len(h.frames) == 0 || f.Start >= h.frames[len(h.frames)-1].end()
	if !wellFormed || !inOrder {
		return false
	}

	r := recordReader{rest: f.Data}
	var c Counts
	for r.next() {
		r.addTo(&c)
		if int(r.id) >= len(h.series) {
			return false
		}
	}
	return !r.damaged
}

// fileSaver saves a recorder to a file.
type fileSaver struct {
	recorder *Recorder
	path     string // empty: there is no file
	logger   func() *zap.Logger

	savedVersion uint64 // the recorder's version that the file has
	nextSaveAt   time.Time
	failing      bool // whether the last save has failed
}

// version returns a number that grows whenever the recorder has something new to save.
func (s *fileSaver) version() uint64 {
	s.recorder.mu.Lock()
	defer s.recorder.mu.Unlock()
	return s.recorder.historyVersion + s.recorder.failures.version() + s.recorder.keys.changes.Load() +
		s.recorder.Events.Version()
}

// load reads the file, if there is one, and only logs an error.
func (s *fileSaver) load() {
	if s.path == "" {
		return
	}
	if err := s.read(); err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.logger().Warn(
			"failed to load request statistics; starting without them", zap.String("file", s.path), zap.Error(err),
		)
	}
}

func (s *fileSaver) read() error {
	f, err := os.Open(s.path)
	if err != nil {
		return err
	}

	defer f.Close() //nolint:errcheck // it is only read
	info, err := f.Stat()
	if err != nil {
		return err
	}
	return s.recorder.decode(f, info.Size())
}

// savePause returns how long to wait before a file of a size is saved again. The pause limits writing to 64 KiB a
// second on average, but is at most 5 minutes.
func savePause(size int64) time.Duration {
	return min(time.Duration(size>>16)*time.Second, 5*time.Minute)
}

func (s *fileSaver) saveIfDue() {
	if !time.Now().Before(s.nextSaveAt) {
		s.save()
	}
}

// save writes the file if there is something new, and sets when the next save is due. Of a series of errors, it logs
// the first.
func (s *fileSaver) save() {
	version := s.version()
	if s.path == "" || version == s.savedVersion {
		return
	}

	size, err := s.write()
	pause := savePause(size)
	if err == nil {
		s.savedVersion = version
		if s.failing {
			s.logger().Info("request statistics are saved again", event.TaskStateField("statistics"))
		}
	} else {
		pause = max(pause, time.Minute)
		if !s.failing {
			s.logger().Warn(
				"failed to save request statistics; a restart would lose the newest", zap.Error(err),
				event.TaskStateField("statistics"),
			)
		}
	}

	s.nextSaveAt = time.Now().Add(pause)
	s.failing = err != nil
}

// write replaces the file atomically.
func (s *fileSaver) write() (size int64, err error) {
	err = atomicfile.Stream(s.path, atomicfile.Options{}, func(f *os.File) (err error) {
		err = s.recorder.encode(f)
		if err == nil {
			size, err = f.Seek(0, io.SeekCurrent)
		}
		return err
	})
	return size, err
}
