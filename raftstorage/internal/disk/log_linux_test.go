package disk

import (
	"errors"
	"os"
	"runtime"
	"syscall"
	"testing"

	"go.uber.org/zap"
)

// The root of a volume can belong to root and be writable by a group, as with Kubernetes' fsGroup.
func TestDirectoryOfAnotherOwner(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	t.Chdir(t.TempDir())   // its parent is private
	runtime.LockOSThread() // Setfsuid affects one thread
	defer runtime.UnlockOSThread()
	if err := errors.Join(os.Chmod(".", 0o770), syscall.Setfsuid(65532)); err != nil {
		t.Fatal(err)
	}
	defer syscall.Setfsuid(0)
	if os.Chmod(".", 0o770) == nil {
		t.Fatal("the test still owns the directory")
	}

	log, err := OpenLog(Dir{Path: ".", Logger: zap.NewNop})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	if info, err := os.Stat(LogFile); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the log is not private: %v, %v", info, err)
	}
}
