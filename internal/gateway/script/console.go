package script

import (
	"slices"
	"strings"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
	"github.com/dgate-io/caddy-dgate/internal/hook"
)

// logger returns the logger of a module's console.
func (rt *Runtime) logger(entry telemetry.Names) *zap.Logger {
	name := rt.options.Load().Logger.Name()
	return zap.New(currentCore{runtime: rt}).Named(name).Named("module." + entry.Namespace + "." + entry.Module)
}

// currentCore writes to the logger of the current configuration. VMs outlive configurations, but the files that a
// configuration's logger writes to do not.
type currentCore struct {
	runtime *Runtime
	fields  []zapcore.Field
}

func (l currentCore) core() zapcore.Core { return l.runtime.options.Load().Logger.Core() }

// Enabled implements [zapcore.Core].
func (l currentCore) Enabled(level zapcore.Level) bool { return l.core().Enabled(level) }

// With implements [zapcore.Core].
func (l currentCore) With(fields []zapcore.Field) zapcore.Core {
	return currentCore{l.runtime, append(slices.Clip(l.fields), fields...)}
}

// Check implements [zapcore.Core].
func (l currentCore) Check(entry zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	core := l.core()
	if len(l.fields) > 0 {
		core = core.With(l.fields)
	}
	if l.runtime.Tail.Watched() {
		checked = checked.AddCore(entry, tailCore{l, l.runtime.Tail})
	}
	return core.Check(entry, checked)
}

// Write implements [zapcore.Core].
func (l currentCore) Write(entry zapcore.Entry, fields []zapcore.Field) error {
	return l.core().Write(entry, append(slices.Clip(l.fields), fields...))
}

// Sync implements [zapcore.Core].
func (l currentCore) Sync() error { return l.core().Sync() }

// tailCore copies log entries to tail.
type tailCore struct {
	currentCore
	tail *tail.Hub
}

// Write implements [zapcore.Core].
func (l tailCore) Write(entry zapcore.Entry, fields []zapcore.Field) error {
	e := tail.Event{Time: entry.Time, Level: entry.Level.String(), Message: entry.Message}
	_, module, _ := strings.Cut(entry.LoggerName, ".module.")
	e.Namespace, e.Module, _ = strings.Cut(module, ".")

	for _, f := range slices.Concat(l.fields, fields) {
		switch cause, isError := f.Interface.(error); {
		case isError && f.Key == "error":
			e.Message += ": " + cause.Error()
		case f.Key == "route":
			e.Route = f.String
		case f.Key == hook.IDField:
			e.ID = f.String
		}
	}
	l.tail.Add(e)
	return nil
}
