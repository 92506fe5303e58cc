package disk

import (
	"os"
	"syscall"
)

// syncData is like f.Sync, but spares the file system a journal commit for the modification time.
func syncData(f *os.File) error {
	return os.NewSyscallError("fdatasync", syscall.Fdatasync(int(f.Fd())))
}
