package event

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// RecordingLogger returns a logger whose warnings and errors also become events of the node, whatever the configured
// log level. Background work that logs through it therefore cannot fail unnoticed.
func (l *Log) RecordingLogger(logger *zap.Logger) *zap.Logger {
	return logger.WithOptions(zap.WrapCore(func(core zapcore.Core) zapcore.Core {
		return zapcore.NewTee(core, watcher{LevelEnabler: zap.InfoLevel, log: l})
	}))
}

// TaskStateField is an invisible field for the loggers of [Log.RecordingLogger]. With it, a warning or an error says
// that a task of the node is failing, and an entry at level INFO says that it works.
func TaskStateField(task string) zap.Field { return SubjectStateField(Subject{Task: task}, nil) }

// SubjectStateField is [TaskStateField] for a task that can end without recovering; see [Log.RecordResult] for
// stillExists.
func SubjectStateField(s Subject, stillExists func() bool) zap.Field {
	return zap.Field{Type: zapcore.SkipType, Interface: &watchedTask{subject: s, stillExists: stillExists}}
}

type watchedTask struct {
	subject     Subject
	stillExists func() bool
}

// watcher turns log entries into events.
type watcher struct {
	zapcore.LevelEnabler
	log    *Log
	fields []zap.Field
}

// With implements [zapcore.Core].
func (w watcher) With(fields []zap.Field) zapcore.Core {
	w.fields = slices.Concat(w.fields, fields)
	return w
}

// Check implements [zapcore.Core].
func (w watcher) Check(entry zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if w.Enabled(entry.Level) {
		return checked.AddCore(entry, w)
	}
	return checked
}

// Write implements [zapcore.Core]. An entry with a field from [TaskStateField] records whether that task works or
// fails. Any other warning or error becomes a warning of the node.
func (w watcher) Write(entry zapcore.Entry, fields []zap.Field) error {
	task, detail := parseFields(slices.Concat(w.fields, fields))
	failed := entry.Level >= zap.WarnLevel
	switch {
	case task.subject.Task != "" && failed:
		w.log.RecordResult(task.subject, errors.New(withDetail(entry.Message, detail)), task.stillExists)
	case task.subject.Task != "":
		w.log.RecordResult(task.subject, nil, nil) // the task works
	case failed:
		w.log.recordWarning(Subject{Task: "node"}, entry.Message, detail)
	}
	return nil
}

// parseFields returns the task that the fields of a log entry name, if any, and their errors and strings as one text.
func parseFields(fields []zap.Field) (task watchedTask, detail string) {
	var details []string
	for _, f := range fields {
		switch value := f.Interface.(type) {
		case *watchedTask:
			task = *value
		case error:
			details = append(details, value.Error())
		default:
			if f.String != "" {
				details = append(details, fmt.Sprintf("%s %s", f.Key, f.String))
			}
		}
	}
	return task, strings.Join(details, ", ")
}

// Sync implements [zapcore.Core].
func (watcher) Sync() error { return nil }
