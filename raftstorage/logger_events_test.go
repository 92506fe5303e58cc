package raftstorage

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"
)

// TestLeaderAndMemberChangesAreLogged has a node hear of other leaders and members, as from its cluster.
func TestLeaderAndMemberChangesAreLogged(t *testing.T) {
	t.Parallel()
	core, log := observer.New(zapcore.InfoLevel)
	cfg := Config{
		Dir:               t.TempDir(),
		timing:            clusterTiming(),
		noBackgroundTasks: true,
		Cluster:           &Cluster{Listen: "127.0.0.1:0"},
	}
	cfg.Logger = func() *zap.Logger { return zap.New(core) }
	cfg.timing.leaderWait, cfg.timing.members.logUnreachableAfter = time.Millisecond, 0
	s := mustStore(t, start(t, cfg))

	says := func(level zapcore.Level, msg string, fields ...zap.Field) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := pollUntil(ctx, func() bool {
			found := log.FilterLevelExact(level).FilterMessage(msg)
			for _, f := range fields {
				found = found.FilterField(f)
			}
			return found.Len() == 1
		}); err != nil {
			t.Errorf("the log does not say once %q: %v", msg, log.All())
		}
	}

	other := []zap.Field{zap.String("id", "vm-2"), zap.String("address", "web2:7373")}
	says(zapcore.InfoLevel, "this node is the cluster leader")
	s.leadership.set(leader{id: "vm-2", address: "web2:7373"})
	says(zapcore.InfoLevel, "another node is the cluster leader", other...)
	log.TakeAll()
	s.leadership.set(leader{})
	says(zapcore.WarnLevel, "the cluster has no leader and rejects writes; see dgate-cli status")

	a, servers := s.membership.autopilot, []raft.Server{{ID: "vm-2", Address: "web2:7373"}}
	refused := errors.New("connection refused")
	a.contacts.recordQuery("vm-2", nodeInfo{}, refused)
	for range 2 {
		a.logReachability(servers, map[string]error{"vm-2": refused})
	}

	says(
		zapcore.WarnLevel,
		"a node is unreachable: start it, or if it is lost, remove it with dgate-cli cluster remove",
		append(other, zap.Error(refused))...,
	)

	a.contacts.recordQuery("vm-2", nodeInfo{ID: "vm-2"}, nil)
	for range 2 {
		a.logReachability(servers, nil)
	}
	says(zapcore.InfoLevel, "a node is reachable again", other...)
}
