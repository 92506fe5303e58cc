package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// fakeSource has a valid backup, and can fail in the ways of a store and a disk.
type fakeSource struct {
	id   string
	data []byte

	mu       sync.Mutex
	notReady error
	cut      bool  // it writes half of the data
	err      error // and returns this
}

func (f *fakeSource) ID() string { return f.id }

func (f *fakeSource) Ready(context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.notReady
}

func (f *fakeSource) Backup(_ context.Context, w io.Writer) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	data := f.data
	if f.cut {
		data = data[:len(data)/2]
	}
	_, err := w.Write(data)
	return errors.Join(err, f.err)
}

func (f *fakeSource) set(notReady error, cut bool, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.notReady, f.cut, f.err = notReady, cut, err
}

// inBubble runs a test with a source, a directory that does not exist yet, and a clock at 2000-01-01.
func inBubble(t *testing.T, test func(t *testing.T, source *fakeSource, dir string)) {
	t.Helper()
	db, err := state.Open(t.TempDir(), state.Options{})
	if err != nil {
		t.Fatal(err)
	}

	var data bytes.Buffer
	if _, err = db.Backup(&data, time.Now()); errors.Join(err, db.Close()) != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		test(t, &fakeSource{id: "a", data: data.Bytes()}, filepath.Join(t.TempDir(), "backups"))
	})
}

// start runs a scheduler with an interval of an hour that keeps two files.
func start(t *testing.T, source Source, dir string) (s *Scheduler, stop func()) {
	t.Helper()
	s = New(source, zap.NewNop)
	s.Configure(Options{Dir: dir, Interval: time.Hour, Keep: 2})
	ctx, cancel := context.WithCancel(t.Context())
	go s.Run(ctx)
	synctest.Wait()
	return s, func() { cancel(); synctest.Wait() }
}

func advanceClock(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func expectFiles(t *testing.T, dir string, want ...string) {
	t.Helper()
	entries, _ := os.ReadDir(dir)
	var got []string
	for _, entry := range entries {
		got = append(got, entry.Name())
	}
	slices.Sort(want)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("files at %v (-want +got):\n%s", time.Now().UTC(), diff)
	}
}

// backupNameAt is the name of the backup of node a at a time of the first day.
func backupNameAt(clock string) string { return "dgate-a-20000101T" + clock + "Z.backup" }

func TestRestartsAndReloadsKeepTheSchedule(t *testing.T) {
	inBubble(t, func(t *testing.T, source *fakeSource, dir string) {
		for range 13 {
			s, stop := start(t, source, dir)
			if got := s.Status().Last; !got.Time.Equal(time.Now().Truncate(time.Hour)) ||
				got.Size != int64(len(source.data)) {
				t.Errorf(
					"at %v, the last backup is %+v, want %d bytes from the full hour",
					time.Now(),
					got,
					len(source.data),
				)
			}
			advanceClock(7 * time.Minute)
			s.Configure(s.Status().Options)
			advanceClock(7 * time.Minute)
			stop()
		}

		expectFiles(t, dir, backupNameAt("020000"), backupNameAt("030000"))
		for name, want := range map[string]os.FileMode{"": 0o700, backupNameAt("030000"): 0o600} {
			info, err := os.Stat(filepath.Join(dir, name))
			if err != nil {
				t.Errorf("Stat of %q in the backup directory: %v", name, err)
				continue
			}
			if info.Mode().Perm() != want && runtime.GOOS != "windows" {
				t.Errorf("%q in the backup directory has mode %v, want %v", name, info.Mode().Perm(), want)
			}
		}
	})
}

func TestOnlyOwnFilesAreDeleted(t *testing.T) {
	inBubble(t, func(t *testing.T, source *fakeSource, dir string) {
		foreign := []string{
			"notes.txt", "dgate-19990101-000000.backup", "dgate-b-19990101T000000Z.backup",
			"dgate-a-b-19990101T000000Z.backup",
			"dgate-a-19990101T000000Z.backup.age", "dgate-a-19990101T000000.5Z.backup", ".dgate-b-incomplete",
			"dgate-a-20990101T000000Z.backup",
		}

		const directory = "dgate-a-19980101T000000Z.backup"
		err := os.MkdirAll(filepath.Join(dir, directory), 0o700)
		for _, name := range append(slices.Clone(foreign), ".dgate-a-incomplete") {
			err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), source.data, 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}

		start(t, source, dir)
		advanceClock(2 * time.Hour)
		expectFiles(t, dir, append(foreign, directory, backupNameAt("010000"), backupNameAt("020000"))...)
	})
}

func TestFailureLosesNothing(t *testing.T) {
	for name, err := range map[string]error{"full disk": syscall.ENOSPC, "unreported truncation": nil} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, source *fakeSource, dir string) {
				s, _ := start(t, source, dir)
				advanceClock(time.Hour)
				source.set(nil, true, err)
				advanceClock(time.Hour + 2*time.Minute)
				expectFiles(t, dir, backupNameAt("000000"), backupNameAt("010000"))

				failing := s.Status()
				if failing.Problem == nil {
					t.Errorf("status while backups fail = %+v, want a problem", failing)
				}
				if failing.Failures != 3 {
					t.Errorf("the status counts %d failed backups, want 3", failing.Failures)
				}
				if got := filepath.Base(failing.Last.Path); got != backupNameAt("010000") {
					t.Errorf("last backup after the failures = %s, want %s", got, backupNameAt("010000"))
				}

				source.set(nil, false, nil)
				advanceClock(time.Minute)
				expectFiles(t, dir, backupNameAt("010000"), backupNameAt("020300"))
				if got := s.Status(); got.Problem != nil {
					t.Errorf("status after a successful backup = %+v, want no problem", got)
				}
			})
		})
	}
}

func TestDamagedFileIsReplacedAfterRestart(t *testing.T) {
	inBubble(t, func(t *testing.T, source *fakeSource, dir string) {
		s, stop := start(t, source, dir)
		advanceClock(time.Minute)
		stop()
		if err := os.Truncate(s.Status().Last.Path, 10); err != nil {
			t.Fatal(err)
		}

		source.set(errors.New("joining"), false, nil)
		s, _ = start(t, source, dir)
		got := s.Status()
		if got.Last != (File{}) {
			t.Errorf("last backup after a restart with a damaged file = %+v, want none", got.Last)
		}
		if got.Problem == nil {
			t.Errorf("status while the source is not ready = %+v, want a problem", got)
		}
		if got.Failures != 0 {
			t.Errorf("the status counts %d failures while the source is not ready, want 0", got.Failures)
		}

		source.set(nil, false, nil)
		advanceClock(time.Second)
		expectFiles(t, dir, backupNameAt("000000"), backupNameAt("000101"))
	})
}

func TestReconfigure(t *testing.T) {
	inBubble(t, func(t *testing.T, source *fakeSource, dir string) {
		s, _ := start(t, source, dir)
		s.Configure(Options{Dir: dir, Interval: time.Second, Keep: 1})
		advanceClock(2 * time.Second)
		expectFiles(t, dir, backupNameAt("000002"))
		other := t.TempDir()
		s.Configure(Options{Dir: other, Interval: time.Hour, Keep: 1})
		advanceClock(time.Second)
		s.Configure(Options{})
		advanceClock(2 * time.Hour)
		expectFiles(t, dir, backupNameAt("000002"))
		expectFiles(t, other, backupNameAt("000002"))
	})
}

func TestLowerKeepFreesAFullDisk(t *testing.T) {
	for name, damaged := range map[string]bool{"intact": false, "damaged": true} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, source *fakeSource, dir string) {
				s, _ := start(t, source, dir)
				advanceClock(time.Hour)
				source.set(nil, true, syscall.ENOSPC)
				want := []string{backupNameAt("010000")}
				if damaged {
					want = append(want, backupNameAt("000000"))
					if err := os.Truncate(s.Status().Last.Path, 10); err != nil {
						t.Fatal(err)
					}
				}

				s.Configure(Options{Dir: dir, Interval: time.Hour, Keep: 1})
				synctest.Wait()
				expectFiles(t, dir, want...)
			})
		})
	}
}
