// Package atomicfile replaces files atomically.
package atomicfile

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
)

// Options adjust [Stream].
type Options struct {
	// Temp is the temporary file, which must not exist. Default: the path with ".new", which is overwritten.
	Temp string
	// NoSync leaves the contents in the operating system's cache.
	NoSync bool
	// NoReplace fails if the path exists, on file systems with hard links.
	NoReplace bool
}

// Stream replaces a file atomically with what write produces, with mode 0600. It leaves no temporary file after an
// error, because the disk may be full. The new name is durable only after [SyncDir] has been called for its directory.
func Stream(path string, o Options, write func(*os.File) error) error {
	temp := o.Temp
	flag := os.O_EXCL
	if temp == "" {
		temp = path + ".new"
		flag = os.O_TRUNC
	}

	f, err := os.OpenFile(filepath.Clean(temp), os.O_WRONLY|os.O_CREATE|flag, 0o600)
	if err != nil {
		return err
	}
	defer func() {
		// After a rename, temp is gone. If it is a symbolic link, this function has not created it, so it stays.
		if info, _ := os.Lstat(temp); info != nil && info.Mode().IsRegular() {
			_ = os.Remove(temp) // the error of the write matters more
		}
	}()

	err = write(f)
	if err == nil && !o.NoSync {
		err = f.Sync()
	}
	closeErr := f.Close()
	if err != nil {
		return err
	}
	if closeErr != nil {
		return closeErr
	}

	if o.NoReplace {
		// Unlike a rename, a link fails if the path exists. Without support for links, fall back to the rename.
		if err := os.Link(temp, path); err == nil || errors.Is(err, os.ErrExist) {
			return err
		}
	}
	return os.Rename(temp, path)
}

// Write is [Stream] for a small file. With sync, the file also survives a power failure.
func Write(path string, data []byte, sync bool) error {
	err := Stream(path, Options{NoSync: !sync}, func(f *os.File) error {
		_, err := f.Write(data)
		return err
	})
	if err != nil || !sync {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// Remove deletes a file, if it is there.
func Remove(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// SyncDir makes renames in a directory durable. On Windows, it does nothing.
func SyncDir(path string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
