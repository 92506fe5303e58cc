package ratelimit

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// TestKeep: what was counted in long windows, also by others, counts after a restart until its window is over. A
// running process saves it every minute.
func TestKeep(t *testing.T) {
	path := filepath.Join(t.TempDir(), "limits")
	synctest.Test(t, func(t *testing.T) {
		key, rule := NewKey("a"), NewRule(10, 0, 2*time.Hour)
		short := NewRule(10, 0, time.Hour-time.Second)
		use := func(l *Limiter, n int) (left int) {
			for range n {
				left = l.Take(key, rule).Left
			}
			return left
		}

		run := func(test func(l *Limiter)) {
			ctx, cancel := context.WithCancel(t.Context())
			var keeping sync.WaitGroup
			l := New()
			keep := l.Keep(path, zap.NewNop)
			keeping.Go(func() { keep(ctx) })
			test(l)
			cancel()
			keeping.Wait()
		}

		run(func(l *Limiter) {
			use(l, 2)
			l.Take(NewKey("short"), short)
			other := New()
			use(other, 1)
			if err := other.emitSnapshot(func(message []byte) error { return l.Hear("b", message) }); err != nil {
				t.Error(err)
			}
		})

		time.Sleep(time.Hour)
		run(func(l *Limiter) {
			if d := l.Take(NewKey("short"), short); d.Left != 9 {
				t.Errorf("%d are left in a short window, want 9", d.Left)
			}
			if left := use(l, 1); left != 6 {
				t.Errorf("%d are left, want 6", left)
			}

			time.Sleep(saveInterval + time.Second)
			saved, err := os.ReadFile(path)
			if err != nil {
				t.Error(err)
			}

			use(l, 5)
			killed := New()
			if err := killed.mergeFile(saved); err != nil {
				t.Error(err)
			}
			if left := use(killed, 1); left != 5 {
				t.Errorf("%d are left after a kill, want 5", left)
			}
		})

		time.Sleep(75 * time.Minute) // the first are more than two hours ago, and a part
		run(func(l *Limiter) {
			if left := use(l, 1); left != 3 {
				t.Errorf("%d are left, want 3", left)
			}
		})
	})
}

// TestDamagedFileDoesNotPreventStart: a file that cannot be read is no reason not to start.
func TestDamagedFileDoesNotPreventStart(t *testing.T) {
	l, key, rule := New(), NewKey("a"), NewRule(10, 0, time.Hour)
	path := filepath.Join(t.TempDir(), "limits")
	l.Take(key, rule)
	if err := l.saveAll(path); err != nil {
		t.Fatal(err)
	}

	saved, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for size := range len(saved) {
		if err := os.WriteFile(path, saved[:size], 0o600); err != nil {
			t.Fatal(err)
		}
		core, logs := observer.New(zap.WarnLevel)
		New().Keep(path, func() *zap.Logger { return zap.New(core) })
		if size != 8 && logs.Len() != 1 { // with 8 bytes, it has no messages
			t.Errorf("%d warnings about the first %d bytes", logs.Len(), size)
		}
	}
}

// TestQuotaRenewsDespiteFrequentRestarts: a quota that is used up is there again when its window is over, and a part of
// it, also if the process did not run for that long at a time.
func TestQuotaRenewsDespiteFrequentRestarts(t *testing.T) {
	for _, window := range []time.Duration{24 * time.Hour, MaxWindow} {
		synctest.Test(t, func(t *testing.T) {
			path, began := filepath.Join(t.TempDir(), "limits"), time.Now()
			key, rule, l := NewKey("a"), NewRule(100, 0, window), New()
			for range 100 {
				l.Take(key, rule)
			}

			for !l.Take(key, rule).Pass && time.Since(began) < 2*window {
				time.Sleep(window / 37)
				if err := l.saveAll(path); err != nil {
					t.Fatal(err)
				}
				l = New()
				l.Keep(path, zap.NewNop)
			}

			if after := time.Since(began); after < window || after > window+window/8 {
				t.Errorf("with a window of %s, a request passes again after %s", window, after)
			}
		})
	}
}

func TestFailedSaveLeavesNoTemporaryFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "limits")
	if err := os.Mkdir(path, 0o700); err != nil { // no file can replace a directory
		t.Fatal(err)
	}

	l := New()
	l.Take(NewKey("a"), NewRule(10, 0, 2*time.Hour))
	if err := l.saveAll(path); err == nil {
		t.Error("the save has not failed")
	}
	if files, err := os.ReadDir(dir); err != nil || len(files) != 1 {
		t.Errorf("the directory has %v (%v), want only the obstacle", files, err)
	}
}

// A file that cannot be read is not replaced. Once it can be read, its counts are added to those since the start.
func TestUnreadableFileIsKept(t *testing.T) {
	path := filepath.Join(t.TempDir(), "limits")
	synctest.Test(t, func(t *testing.T) {
		key, rule := NewKey("a"), NewRule(10, 0, 2*time.Hour)
		earlier := New()
		earlier.Take(key, rule)
		err := errors.Join(
			earlier.saveAll(path+".real"),
			os.Symlink("limits", path),
		)
		if err != nil { // a link to itself
			t.Fatal(err)
		}

		ctx, cancel := context.WithCancel(t.Context())
		var keeping sync.WaitGroup
		defer keeping.Wait()
		defer cancel()
		l := New()
		keep := l.Keep(path, zap.NewNop)
		keeping.Go(func() { keep(ctx) })

		l.Take(key, rule)
		time.Sleep(saveInterval + time.Second)
		if _, err := os.Readlink(path); err != nil || l.FileError() == nil {
			t.Fatalf("the file was replaced: %v, %v", err, l.FileError())
		}

		if err := os.Rename(path+".real", path); err != nil {
			t.Fatal(err)
		}
		time.Sleep(saveInterval)
		if left := l.Take(key, rule).Left; left != 7 || l.FileError() != nil {
			t.Errorf("%d requests are left, want 7: %v", left, l.FileError())
		}
	})
}

func TestUnreadableTotalsAreReported(t *testing.T) {
	path := filepath.Join(t.TempDir(), "limits")
	if err := os.Symlink("limits"+totalsSuffix, path+totalsSuffix); err != nil { // a link to itself
		t.Fatal(err)
	}

	l := New()
	keep := l.Keep(path, zap.NewNop)
	if _, gaps := l.Totals("a", time.Now(), Span{}); len(gaps) != 1 || !gaps[0].IsLoss {
		t.Errorf("got the gaps %v, want one loss", gaps)
	}

	if err := os.Remove(path + totalsSuffix); err != nil {
		t.Fatal(err)
	}
	stopped, cancel := context.WithCancel(t.Context())
	cancel()
	keep(stopped) // makes one more attempt
	if _, gaps := l.Totals("a", time.Now(), Span{}); len(gaps) > 0 {
		t.Errorf("after the repair, got the gaps %v", gaps)
	}
}
