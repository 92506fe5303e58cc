package backup

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/atomicfile"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// nameLayout is the end of a file name. Names sort by time.
const nameLayout = "20060102T150405Z.backup"

// File is a backup in the directory.
type File struct {
	// Path is absolute.
	Path string
	// Time is when the backup began, to the second.
	Time time.Time
	// Size is in bytes.
	Size int64
}

// series is the backups of one node in one directory. It never touches other files. The node's ID is made with its
// data directory, so a node that has lost its data starts a new series, and its empty backups cannot cause those of the
// lost data to be deleted.
type series struct{ dir, node string }

func (s series) prefix() string { return "dgate-" + s.node + "-" }

// list returns the files, newest first. It omits files with a time in the future, which were named while the clock was
// wrong: they would postpone the next backup, and cause it to be pruned.
func (s series) list(now time.Time) ([]File, error) {
	entries, err := os.ReadDir(s.dir)
	var files []File
	for _, entry := range slices.Backward(entries) {
		rest, hasPrefix := strings.CutPrefix(entry.Name(), s.prefix())
		at, err := time.Parse(nameLayout, rest)
		inSeries := hasPrefix && err == nil && at.Format(nameLayout) == rest
		if inSeries && entry.Type().IsRegular() && !at.After(now) {
			files = append(files, File{Path: filepath.Join(s.dir, entry.Name()), Time: at})
		}
	}
	return files, err
}

// newest returns the newest file that verifies, or the zero value, and the errors of newer files.
func (s series) newest(now time.Time) (File, error) {
	files, err := s.list(now)
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}

	for _, file := range files {
		var verifyErr error
		file.Size, verifyErr = verify(file.Path)
		if verifyErr == nil {
			return file, err
		}
		err = errors.Join(err, verifyErr)
	}
	return File{}, err
}

// writeNew stores what write produces as a new backup. The file gets its name only after it has been read back,
// verified and synced.
func (s series) writeNew(now time.Time, write func(io.Writer) error) (file File, err error) {
	file.Time = now.UTC().Truncate(time.Second)
	file.Path = filepath.Join(s.dir, s.prefix()+file.Time.Format(nameLayout))
	temp := filepath.Join(s.dir, "."+s.prefix()+"incomplete") // one name, so that crashes leave one file at most

	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return File{}, err
	}
	if err := atomicfile.Remove(temp); err != nil {
		return File{}, err
	}

	err = atomicfile.Stream(file.Path, atomicfile.Options{Temp: temp}, func(f *os.File) (err error) {
		if err = write(f); err == nil {
			file.Size, err = verify(temp)
		}
		return err
	})
	if err != nil {
		return File{}, err
	}
	return file, atomicfile.SyncDir(s.dir)
}

// deleteAllButNewest keeps the newest keep files that are not newer than last, and deletes the older ones.
func (s series) deleteAllButNewest(last File, keep int) error {
	files, err := s.list(last.Time)
	for _, file := range files[min(keep, len(files)):] {
		err = errors.Join(err, atomicfile.Remove(file.Path))
	}
	return err
}

// trimToKeep is like deleteAllButNewest, but runs without a new backup, so that lowering the option keep frees a full
// disk. It deletes nothing unless all the files that remain verify.
func (s series) trimToKeep(now time.Time, keep int) error {
	files, _ := s.list(now) // writeNew reports an unusable directory
	if len(files) <= keep {
		return nil
	}

	for _, file := range files[:keep] {
		if _, err := verify(file.Path); err != nil {
			return err
		}
	}
	return s.deleteAllButNewest(files[0], keep)
}

// verify checks a backup file as a restore would, and returns its size.
func verify(path string) (int64, error) {
	f, err := os.Open(filepath.Clean(path))
	if err != nil {
		return 0, err
	}
	defer f.Close() //nolint:errcheck // it is only read

	if _, _, err := state.VerifyBackup(bufio.NewReader(f)); err != nil {
		return 0, fmt.Errorf("verify %s: %w", path, err)
	}
	return f.Seek(0, io.SeekEnd)
}
