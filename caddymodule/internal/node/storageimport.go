package node

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
)

// `caddy storage import` hands the files of an archive to the storage one by one. If the archive comes from Caddy's
// file storage, it also has DGate's data directory, which is inside that storage by default.

// moveSteps ends the errors of `caddy storage`. The export needs a stopped Caddy, because it fails at the socket in the
// data directory. The import needs a running one, because the command does not read the dgate block.
const moveSteps = "to move certificates into DGate: stop Caddy; run `caddy storage export` with the old Caddyfile; " +
	"start Caddy with the global option `dgate`, but without `storage dgate`; " +
	"add `storage dgate` to the Caddyfile; run `caddy storage import`; reload Caddy"

// importedArchive returns the archive that this process imports, or nil if it is another command.
var importedArchive = sync.OnceValues(func() (*archive, error) {
	file, isImport := importInput(os.Args[1:])
	if !isImport {
		return nil, nil
	}
	return inspectArchive(file)
})

// importInput returns the value of --input, if args are those of `caddy storage import`.
func importInput(args []string) (file string, isImport bool) {
	command := &cobra.Command{Use: "import"}
	command.FParseErrWhitelist.UnknownFlags = true
	command.Flags().StringVarP(&file, "input", "i", "", "")
	storage := &cobra.Command{Use: "storage"}
	storage.AddCommand(command)
	root := new(cobra.Command)
	root.AddCommand(storage)

	found, flags, err := root.Find(args)
	if err != nil || found != command {
		return "", false
	}
	_ = command.ParseFlags(flags) // Caddy has accepted them
	return file, true
}

// archive is what is known about the input of `caddy storage import`.
type archive struct {
	dataDirs []string // the directories that hold DGate's own files
}

// inspectArchive finds the data directories in an archive, and checks that it is complete. A pipe cannot be read twice,
// so for one it assumes the default directory.
func inspectArchive(file string) (*archive, error) {
	a := &archive{dataDirs: []string{defaultDirName}}
	info, err := os.Stat(file)
	if file == "-" || err != nil || !info.Mode().IsRegular() {
		return a, nil
	}

	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // it is only read

	if !hasEndMarker(f, info.Size()) {
		return nil, fmt.Errorf(
			"%s is incomplete, so it may lack certificates and the internal CA; nothing was imported; %s",
			file, moveSteps,
		)
	}

	entries := tar.NewReader(f)
	for {
		header, err := entries.Next()
		if errors.Is(err, io.EOF) {
			return a, nil
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		if path.Base(header.Name) == logFileName {
			a.dataDirs = append(a.dataDirs, path.Dir(header.Name))
		}
	}
}

// hasEndMarker reports whether a tar file ends with a block of zeros. A failed export leaves a file without one, which
// [tar.Reader] takes for complete.
func hasEndMarker(f io.ReaderAt, size int64) bool {
	const blockSize = 512
	last := make([]byte, blockSize)
	_, err := f.ReadAt(last, size-blockSize)
	return err == nil && bytes.Equal(last, make([]byte, blockSize))
}

// isOwnFile reports whether a file of the archive belongs to a data directory.
func (a *archive) isOwnFile(name string) bool {
	name = path.Clean(name)
	return slices.ContainsFunc(a.dataDirs, func(dir string) bool {
		if dir == "." { // it shares the storage's root with Caddy's directories
			return !strings.Contains(name, "/") || strings.HasPrefix(name, "snapshots/")
		}
		return strings.HasPrefix(name, dir+"/")
	})
}

// importFile stores a file of an archive, unless it is one of DGate's own.
func (s *Storage) importFile(ctx context.Context, from *archive, key string, value []byte) error {
	if from.isOwnFile(key) {
		return nil
	}

	err := s.store(ctx, key, value)
	if err == nil || !s.node.Open() {
		return err
	}

	// Caddy is not running, so this process has opened the store, without the options of the dgate block. The store's
	// own advice would be for a lost key or a lost cluster.
	switch {
	case keyring.IsMissingKEK(err):
		return fmt.Errorf("store %s: only a running Caddy has the encryption key; %s", key, moveSteps)
	case s.node.Store.Status().Members > 1:
		return fmt.Errorf("store %s: only a running Caddy can write to its cluster; %s", key, moveSteps)
	default:
		return err
	}
}
