package raftstorage

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// logger passes raft's warnings and errors to zap, and lowers routine messages to level DEBUG. Each combination of
// message and server is logged at most every 10 s, with the number of suppressed repetitions.
type logger struct {
	hclog.Logger // a null logger, which handles levels below WARN and unused methods

	target  func() *zap.Logger
	name    string
	args    []any
	limiter *logLimiter
}

func newLogger(target func() *zap.Logger) hclog.Logger {
	return &logger{Logger: hclog.NewNullLogger(), target: target, name: "raft", limiter: &logLimiter{}}
}

// routineMessages lists raft warnings and errors that accompany every start, election and node outage. logLeaderChanges
// and logReachability log what operators need to know about those events.
var routineMessages = []string{
	"no known peers, aborting election",
	"not part of stable configuration, aborting election", // an edge or spare has lost its leader
	"heartbeat timeout reached, not part of a stable configuration or a non-voter, not triggering a leader election",
	"heartbeat timeout reached, starting election",
	"Election timeout reached, restarting election",
	"failed to make requestVote RPC",
	"rejecting vote request since we have a leader",
	"rejecting vote request since our last term is greater",
	"rejecting vote request since our last index is greater",
	"rejecting pre-vote request since we have a leader",
	"rejecting pre-vote request since our last term is greater",
	"rejecting pre-vote request since our last index is greater",
	"new leader elected, stepping down",
	"peer has newer term, stopping replication",
	"failed to contact",
	"failed to contact quorum of nodes, stepping down",
	"failed to heartbeat to",
	"failed to appendEntries to",
	"failed to pipeline appendEntries",
	"failed to start pipeline replication to",
	"failed to decode incoming command", // the connection broke
	"failed to flush response",
	"appendEntries rejected, sending older logs", // logged by the leader for a lagging follower
	"failed to get previous log",                 // logged by a lagging follower; see raftnode_commit_notify.go
	"previous log term mis-match",
	"clearing log suffix",
	"skipping application of old log",
}

// Log implements hclog.Logger. It drops messages below WARN, lowers routine ones to DEBUG, and limits repetitions.
func (l *logger) Log(level hclog.Level, msg string, args ...any) {
	if level < hclog.Warn {
		return
	}

	zapLevel := zapLevelOf(level, msg, args)
	entry := l.target().Check(zapLevel, msg)
	if entry == nil {
		return // the level is disabled
	}

	args = append(slices.Clip(l.args), args...)
	suppressed, ok := l.limiter.allow(msg + serverIn(args))
	if !ok {
		return
	}
	if suppressed > 0 {
		args = append(args, "left_out", suppressed)
	}

	entry.LoggerName += nameSuffix(entry.LoggerName, l.name)
	entry.Write(zapFields(args)...)
}

// zapLevelOf returns the level at which to log one of raft's warnings or errors.
func zapLevelOf(level hclog.Level, msg string, args []any) zapcore.Level {
	// A missing log entry is routine too: it was compacted, and raft sends a snapshot instead.
	wasCompacted := msg == "failed to get log" && errors.Is(errorIn(args), raft.ErrLogNotFound)
	switch {
	case wasCompacted || slices.Contains(routineMessages, msg):
		return zapcore.DebugLevel
	case level >= hclog.Error:
		return zapcore.ErrorLevel
	default:
		return zapcore.WarnLevel
	}
}

// errorIn returns the first error among a log message's arguments, or nil.
func errorIn(args []any) error {
	for _, arg := range args {
		if err, ok := arg.(error); ok {
			return err
		}
	}
	return nil
}

// serverIn returns the server that a log message concerns, or "". Raft passes the server as the first key-value pair.
func serverIn(args []any) string {
	if len(args) < 2 {
		return ""
	}
	switch name := fmt.Sprint(args[0]); name {
	case "peer", "target", "server-id", "from":
		return " " + fmt.Sprint(args[1])
	}
	return ""
}

// nameSuffix returns what to append to the name of a logger in order to add a component to it.
func nameSuffix(name, component string) string {
	if name == "" {
		return component
	}
	return "." + component
}

// zapFields turns hclog's alternating names and values into fields.
func zapFields(args []any) []zap.Field {
	var all []zap.Field
	for i := 0; i+1 < len(args); i += 2 {
		name := fmt.Sprint(args[i])
		switch v := args[i+1].(type) {
		case hclog.Format: // a format string, followed by its arguments
			if format, ok := v[0].(string); ok {
				all = append(all, zap.String(name, fmt.Sprintf(format, v[1:]...)))
			}
		case error:
			all = append(all, zap.NamedError(name, v))
		default:
			all = append(all, zap.Any(name, v))
		}
	}
	return all
}

func (l *logger) Warn(msg string, args ...any)  { l.Log(hclog.Warn, msg, args...) }
func (l *logger) Error(msg string, args ...any) { l.Log(hclog.Error, msg, args...) }

// With implements hclog.Logger.
func (l *logger) With(args ...any) hclog.Logger {
	return &logger{
		Logger:  l.Logger,
		target:  l.target,
		name:    l.name,
		args:    append(slices.Clip(l.args), args...),
		limiter: l.limiter,
	}
}

// Named implements hclog.Logger.
func (l *logger) Named(name string) hclog.Logger {
	return &logger{Logger: l.Logger, target: l.target, name: l.name + "." + name, args: l.args, limiter: l.limiter}
}

// logLimiter rate-limits log messages. Raft reports each unreachable server several times a second.
type logLimiter struct {
	mu         sync.Mutex
	lastLogged map[string]time.Time
	suppressed map[string]int // repetitions suppressed since each message was last logged
}

const (
	// minRepeatInterval is the minimum interval between repetitions of a log message.
	minRepeatInterval = 10 * time.Second
	// maxTrackedMessages bounds the number of distinct messages tracked.
	maxTrackedMessages = 256
)

// allow reports whether to log a message now, and how often it was suppressed since it was last logged.
func (l *logLimiter) allow(message string) (suppressed int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	now := time.Now()
	if last, known := l.lastLogged[message]; known && now.Sub(last) < minRepeatInterval {
		l.suppressed[message]++
		return 0, false
	}

	if l.lastLogged == nil || len(l.lastLogged) >= maxTrackedMessages {
		l.lastLogged = map[string]time.Time{}
		l.suppressed = map[string]int{}
	}

	suppressed = l.suppressed[message]
	l.lastLogged[message] = now
	l.suppressed[message] = 0
	return suppressed, true
}
