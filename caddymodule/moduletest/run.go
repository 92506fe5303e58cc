// Package moduletest runs the tests of modules: files that import "dgate/test". They run in the script engine, and ask
// gateways of the package offline. Nothing leaves the process.
package moduletest

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/dgate-io/caddy-dgate/internal/js/host/test"
)

// Runner runs files of tests, one after the other: they share the clock.
type Runner struct {
	// Filter is a part of the names of the tests to run. Default: all.
	Filter string
	// Timeout is how long one test may take.
	Timeout time.Duration
	// Env are the variables of every gateway. Its option env takes precedence.
	Env map[string]string
}

// Result is what became of a test.
type Result struct {
	Name    string
	Skipped bool
	Err     error // why it has failed
	Lines   []Line
	Took    time.Duration
}

// File is what became of a file.
type File struct {
	Path  string
	Tests []Result
	Err   error // why it could not be loaded
	Lines []Line
	Took  time.Duration
}

// Run runs the tests of a file.
func (r Runner) Run(ctx context.Context, path string) (result File) {
	began := time.Now()
	core, logs := observer.New(zap.DebugLevel)
	f := &file{path: path, dir: filepath.Dir(path), log: zap.New(core), env: r.Env}
	result.Path = path
	defer func() {
		if err := f.close(); result.Err == nil {
			result.Err = err
		}
		result.Lines, result.Took = takeLines(logs), time.Since(began)
	}()
	if result.Err = f.load(ctx, r.Timeout); result.Err != nil {
		return result
	}
	tests, err := f.list(ctx)
	if err != nil {
		result.Err = err
		return result
	}
	only := slices.ContainsFunc(tests, func(t test.Test) bool { return t.Mode == "only" })
	for number, t := range tests {
		if !strings.Contains(t.Name, r.Filter) {
			continue
		}
		one := Result{Name: t.Name, Skipped: t.Mode == "skip" || only && t.Mode != "only"}
		if !one.Skipped {
			began := time.Now()
			one.Err = f.run(ctx, number)
			one.Lines, one.Took = takeLines(logs), time.Since(began)
		}
		result.Tests = append(result.Tests, one)
	}
	return result
}
