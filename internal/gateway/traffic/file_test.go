package traffic

import (
	"bytes"
	"context"
	"encoding/binary"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
)

func sampleFile(tb testing.TB) []byte {
	tb.Helper()
	r := NewRecorder()
	routeCounter("r").count(r, 500, 3, 7)
	r.RecordFailure(&tail.Event{Status: 500, Path: "/p"})
	r.Tick(unixTime(epoch))
	var file bytes.Buffer
	if err := r.encode(&file); err != nil {
		tb.Fatal(err)
	}
	return file.Bytes()
}

func TestDamagedFilesAreRejected(t *testing.T) {
	file := sampleFile(t)
	load := func(data []byte) (requests uint64, failures int, err error) {
		r := NewRecorder()
		err = r.decode(bytes.NewReader(data), int64(len(data)))
		return r.timeline(queryForLast(minute, epoch), unixTime(epoch)).requests(), len(r.failures.list(anyEvent)), err
	}

	requests, failures, err := load(file)
	if err != nil {
		t.Fatalf("loading the intact file: %v", err)
	}
	if requests != 7 || failures != 1 {
		t.Fatalf("the intact file has %d requests and %d failures, want 7 and 1", requests, failures)
	}

	for i := range file {
		flipped := slices.Clone(file)
		flipped[i] ^= 1 << (i % 8)
		for _, data := range [][]byte{file[:i], flipped} {
			requests, failures, err := load(data)
			if err == nil {
				t.Fatalf("loading %d bytes, damaged at byte %d, succeeded, want an error", len(data), i)
			}
			if requests != 0 || failures != 0 {
				t.Fatalf(
					"a file damaged at byte %d (%v) left %d requests and %d failures, want none",
					i, err, requests, failures,
				)
			}
		}
	}
}

// FuzzFile checks that a file with a valid checksum is rejected, or can be used.
func FuzzFile(f *testing.F) {
	file := sampleFile(f)
	f.Add(file[:len(file)-crc32.Size])
	f.Fuzz(func(_ *testing.T, data []byte) {
		data = binary.BigEndian.AppendUint32(slices.Clone(data), crc32.ChecksumIEEE(data))
		r := NewRecorder()
		if r.decode(bytes.NewReader(data), int64(len(data))) != nil {
			return
		}
		routeCounter("r").count(r, 200, 0, 1)
		for _, now := range []int64{epoch, epoch + hour, epoch + 2*hour} {
			r.Tick(unixTime(now))
			r.timeline(queryForLast(day, now), unixTime(now))
			r.ranking(&Query{Kind: Route, To: unixTime(now)}, unixTime(now))
		}
	})
}

type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

func TestWriteErrorIsReported(t *testing.T) {
	if err := NewRecorder().encode(fullDisk{}); err == nil {
		t.Error("no error")
	}
}

// A recorder replaces a damaged file, saves while it runs, outlasts a failing disk, and saves when it stops.
func TestRecorderSavesDespiteDiskFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "statistics")
		core, logs := observer.New(zap.WarnLevel)
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}

		wantSaved := func(requests uint64, warnings int) {
			t.Helper()
			synctest.Wait()
			loaded := NewRecorder()
			loaded.Start(path, zap.NewNop)
			if got := loaded.timeline(queryForLast(day, time.Now().Unix()), time.Now()).requests(); got != requests ||
				logs.Len() != warnings {
				t.Fatalf("%d requests, want %d; want %d warnings: %v", got, requests, warnings, logs.All())
			}
		}

		check(os.WriteFile(path, []byte(magic+"truncated"), 0o600))
		r, c := NewRecorder(), routeCounter("r")
		ctx, stop := context.WithCancel(t.Context())
		go r.Start(path, func() *zap.Logger { return zap.New(core) })(ctx)
		c.count(r, 200, 0, 1)
		<-time.After(tick * time.Second)
		wantSaved(1, 1)

		check(os.MkdirAll(filepath.Join(path+".new", "obstacle"), 0o700))
		c.count(r, 200, 0, 1)
		<-time.After(5 * time.Minute)
		wantSaved(1, 2)
		check(os.RemoveAll(path + ".new"))
		<-time.After(time.Minute)
		wantSaved(2, 2)

		c.count(r, 200, 0, 1)
		stop()
		wantSaved(3, 2)
	})
}

// Requests before the first tick belong to the step in which they ended.
func TestRequestsBeforeFirstTickKeepTheirStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, began := NewRecorder(), time.Now().Unix()
		go r.Start("", zap.NewNop)(t.Context())
		routeCounter("r").count(r, 200, 0, 1)
		<-time.After(3 * tick * time.Second)
		if got := r.timeline(queryForLast(tick, began+tick-1), time.Now()).requests(); got != 1 {
			t.Errorf("the first step has %d requests", got)
		}
	})
}
