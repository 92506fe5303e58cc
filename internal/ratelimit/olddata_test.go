package ratelimit

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
)

// saveAsFormat2 writes a file with one request for a key, in a window of an hour.
func saveAsFormat2(t *testing.T, path string, key Key) {
	t.Helper()
	const oldProcess, total, parts, count = 7, 1, 1, 1
	rule := NewRule(1, 0, time.Hour)
	message := append(newMessage(kindLegacy, oldProcess), key[:]...)
	message = binary.AppendUvarint(message, uint64(rule.partLength))
	message = binary.AppendUvarint(message, uint64(rule.refillInterval))
	message = append(message, total, parts, count)

	file := binary.LittleEndian.AppendUint64(nil, uint64(New().now()))
	file = append(binary.AppendUvarint(file, uint64(len(message))), message...)
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
}

// The two files that a node has saved beside one of 0.2.0 become one of today's, and lose nothing.
func TestFilesOfFormat2AreLoaded(t *testing.T) {
	path := filepath.Join(t.TempDir(), "limits")
	synctest.Test(t, func(t *testing.T) {
		hourly, monthly := NewKey("hourly"), NewKey("monthly")
		saveAsFormat2(t, path, hourly)
		earlier := New()
		earlier.Take(monthly, Months().Rule(1))
		if err := earlier.writeFile(path + extraSuffix); err != nil {
			t.Fatal(err)
		}

		for _, wantLegacy := range []bool{true, false} {
			l := New()
			l.Keep(path, zap.NewNop)
			if got := l.LoadedLegacy(); got != wantLegacy {
				t.Errorf("LoadedLegacy = %t, want %t", got, wantLegacy)
			}
			if l.Take(hourly, NewRule(1, 0, time.Hour)).Pass || l.Take(monthly, Months().Rule(1)).Pass {
				t.Errorf("a request passes (from the old files: %t), want both limits spent", wantLegacy)
			}
			if err := l.saveAll(path); err != nil {
				t.Fatal(err)
			}
		}

		if _, err := os.Stat(path + extraSuffix); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("Stat of the second file = %v, want it removed", err)
		}
	})
}

func TestPositionsLastAsLongAsTheirCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, joined, key := limiterWithPeers(), New(), NewKey("a")
		l.AddPosition(key, "first", time.Hour)
		sendSnapshot(t, reloadedFromDisk(t, l), joined)
		if got, want := joined.AppendPositions(nil, key), []string{"first"}; !slices.Equal(got, want) {
			t.Errorf("a node that joins after a restart has the positions %q, want %q", got, want)
		}

		time.Sleep(3 * time.Hour) // virtual time
		if joined.HasPositions() {
			t.Error("the position outlives its counts")
		}
	})
}
