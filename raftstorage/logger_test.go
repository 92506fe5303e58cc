package raftstorage

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"
)

func TestLogger(t *testing.T) {
	core, first := observer.New(zapcore.InfoLevel)
	current := zap.New(core).Named("dgate")
	l := newLogger(func() *zap.Logger { return current }).With("peer", "b")
	l.Info("entering leader state")
	l.Warn("heartbeat timeout reached, starting election")
	l.Warn("not part of stable configuration, aborting election")
	l.Error("failed to get log", "index", 1, "error", raft.ErrLogNotFound)
	l.Named("snapshot").Error("failed", "error", errors.New("no space"), "servers", hclog.Fmt("%d of %d", 1, 3), "odd")

	got := first.TakeAll()
	if len(got) != 1 {
		t.Fatalf("%d messages were logged at info level or above, want 1: %+v", len(got), got)
	}
	want := map[string]any{"peer": "b", "error": "no space", "servers": "1 of 3"}
	if diff := cmp.Diff(want, got[0].ContextMap()); diff != "" {
		t.Errorf("fields of message %q (-want +got):\n%s", got[0].Message, diff)
	}
	if got[0].LoggerName != "dgate.raft.snapshot" {
		t.Errorf("message %q came from logger %s, want dgate.raft.snapshot", got[0].Message, got[0].LoggerName)
	}
	if got[0].Level != zapcore.ErrorLevel {
		t.Errorf("message %q has level %v, want error", got[0].Message, got[0].Level)
	}

	core, second := observer.New(zapcore.DebugLevel)
	current = zap.New(core) // the configuration was reloaded, with the option debug
	l.Warn("failed to contact")
	if first.Len() != 0 || second.FilterLevelExact(zapcore.DebugLevel).Len() != 1 {
		t.Errorf(
			"after a reload the old logger got %v and the new one %v, want nothing and one debug message",
			first.All(),
			second.All(),
		)
	}
}

// TestLoggerIsNotFlooded repeats what raft repeats while a server is down.
func TestLoggerIsNotFlooded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		core, seen := observer.New(zapcore.DebugLevel)
		l := newLogger(func() *zap.Logger { return zap.New(core) })
		for range 100 {
			for _, peer := range []string{"a", "b"} {
				l.Error("failed to appendEntries to", "peer", peer, "error", errors.New("refused"))
			}
			time.Sleep(time.Second / 5)
		}

		got := seen.TakeAll()
		if len(got) != 4 {
			t.Fatalf("%d messages in 20 s about two servers: %v", len(got), got)
		}
		if n := got[2].ContextMap()["left_out"]; n != int64(49) {
			t.Errorf("the second message about a server says that %v were left out", n)
		}
	})
}
