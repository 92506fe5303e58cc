package ratelimit

import (
	"compress/gzip"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"os"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/atomicfile"
)

// totalsSuffix names the file of the usage totals, which an older release leaves alone after a rollback.
//
// It is like that of the counters, but wrapped in gzip for the checksum. A damaged count would spread to all nodes, and
// nothing could lower it again.
const totalsSuffix = ".totals"

func (l *Limiter) saveTotals(path string) error {
	return atomicfile.Stream(path, atomicfile.Options{}, func(f *os.File) error {
		w, _ := gzip.NewWriterLevel(f, gzip.NoCompression) // the level is valid, and Close returns the first error
		_, _ = w.Write(make([]byte, 8))                    // totals do not depend on when they were saved
		_ = l.totals.encode(func(message []byte) error {
			_, _ = w.Write(binary.AppendUvarint(nil, uint64(len(message))))
			_, err := w.Write(message)
			return err
		}, allParts())
		return w.Close()
	})
}

// loadTotals loads the file, if there is one. If that fails, it renames the file, which the next save would replace.
func (l *Limiter) loadTotals(path string, logger func() *zap.Logger) {
	saved, err := readGzip(path)
	if err == nil {
		err = l.load(saved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		aside := path + ".unreadable"
		err = errors.Join(err, os.Rename(path, aside))
		logger().Error(
			"failed to load the usage totals; reports lack them until another node or a backup supplies them",
			zap.String("file", aside), zap.Error(err),
		)
	}
}

func readGzip(path string) ([]byte, error) {
	f, err := os.Open(path) //nolint:gosec // it is in the data directory
	if err != nil {
		return nil, err
	}
	defer f.Close()
	r, err := gzip.NewReader(f)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}
