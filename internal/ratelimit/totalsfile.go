package ratelimit

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"os"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/lib/atomicfile"
)

// totalsSuffix names the file of the usage totals.
//
// The file has the format of the counters' file, but is wrapped in gzip for the checksum. A damaged count would spread
// to all nodes, and nothing could lower it again.
const totalsSuffix = ".totals"

func (l *Limiter) saveTotals(path string) error {
	return atomicfile.Stream(path, atomicfile.Options{}, func(f *os.File) error {
		w, _ := gzip.NewWriterLevel(f, gzip.NoCompression) // the level is valid, and Close returns the first error
		_, _ = w.Write(make([]byte, 8))                    // in place of the time of the save, which totals do not need
		_ = l.totals.encode(func(message []byte) error {
			_, _ = w.Write(binary.AppendUvarint(nil, uint64(len(message))))
			_, err := w.Write(message)
			return err
		}, allParts())
		return w.Close()
	})
}

// loadTotals merges the usage totals from their file, if there is one. It fails only if the file cannot be read. A
// damaged file is renamed and logged, because the next save would replace it.
func (l *Limiter) loadTotals(path string, logger func() *zap.Logger) error {
	err := l.verifyAndMergeTotals(path)
	l.totals.nextSealAt.Store(0) // no more parts follow, so sealing is due at once

	if err == nil || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if _, unreadable := errors.AsType[*fs.PathError](err); unreadable {
		return err
	}

	renamedPath := path + ".unreadable"
	err = errors.Join(err, os.Rename(path, renamedPath))
	logger().Error(
		"failed to load the usage totals; reports lack them until another node or a backup supplies them",
		zap.String("file", renamedPath), zap.Error(err),
	)
	return nil
}

// verifyAndMergeTotals merges the messages of the file if its checksum is correct.
func (l *Limiter) verifyAndMergeTotals(path string) error {
	// The checksum is at the end, so a first pass verifies it. That avoids holding the whole file in memory.
	if err := scanTotals(path, func([]byte) error { return nil }); err != nil {
		return err
	}
	return scanTotals(path, func(message []byte) error {
		if _, err := l.mergeMessage(message, 0, 0); err != nil { // the time and skew matter only to counters
			return errDamagedFile
		}
		return nil
	})
}

// scanTotals calls handle with each message of the file.
func scanTotals(path string, handle func(message []byte) error) error {
	f, err := os.Open(path) //nolint:gosec // it is in the data directory
	if err != nil {
		return err
	}
	defer f.Close()

	unzipped, err := gzip.NewReader(f)
	if err != nil {
		return err
	}
	r := bufio.NewReader(unzipped)
	if _, err := r.Discard(8); err != nil { // the unused time of the save
		return err
	}

	message := new(bytes.Buffer)
	for {
		message.Reset()
		size, err := binary.ReadUvarint(r)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}

		if _, err := io.CopyN(message, r, int64(size)); err != nil {
			return err
		}
		if err := handle(message.Bytes()); err != nil {
			return err
		}
	}
}
