// Package moduletest runs module tests, which are files that import "dgate/test". They run in the script engine against
// gateways from package offline, with no network access.
//
// # Source files
//
//   - run.go: which files are tests, and running them
//   - file.go: running the tests of one file, and what is reset before each
//   - gateway.go, with gateway.js: the object that gateway(…) returns
//   - resources.go: loading the resources that a test passes to it, and what happens if a secret has no value
//   - fakes.go: choosing and calling a fake upstream; pipe.go: streaming its response
//   - inbox.go: running functions from other goroutines on the test's event loop
//   - report.go: the results for people; junit.go: the results as JUnit XML
//
// The functions test and expect are in internal/js/host/test, and the command's flags in caddymodule/command.
package moduletest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/test"
)

// Runner runs test files. They must run one at a time, because tests can change the process-wide clock in package
// clock.
type Runner struct {
	// Filter selects the tests whose names contain it. Default: all.
	Filter string
	// Timeout is how long one test may take.
	Timeout time.Duration
	// Env holds the environment variables of every gateway. A gateway's env option takes precedence.
	Env map[string]string
	// AdviceForUnset says how to supply a variable that resources use and Env lacks. It may be nil.
	AdviceForUnset func(name string) string
	// Scripts lets all gateways share the compiled code of their modules, which it finds by their content. It may be
	// nil.
	Scripts *js.ScriptCache
}

// Result is the result of one test.
type Result struct {
	Name    string
	Skipped bool
	Err     error // why the test failed, or nil
	Lines   []Line
	Took    time.Duration
}

// File is the result of one test file.
type File struct {
	Path  string
	Tests []Result
	Err   error // why the file could not be loaded, or nil
	Lines []Line
	Took  time.Duration
}

// Run runs the tests of a file.
func (r Runner) Run(ctx context.Context, path string) (result File) {
	began := time.Now()
	core, logs := observer.New(zap.DebugLevel)
	f := &file{
		path:           path,
		dir:            filepath.Dir(path),
		log:            zap.New(core),
		env:            r.Env,
		adviceForUnset: r.AdviceForUnset,
		scripts:        r.Scripts,
	}
	result.Path = path
	defer func() {
		if err := f.close(); result.Err == nil {
			result.Err = err
		}
		result.Lines = takeLoggedLines(logs)
		result.Took = time.Since(began)
	}()

	result.Tests, result.Err = r.runTests(ctx, f, logs)
	return result
}

// runTests loads f, and runs the tests that match the filter. An error means that the file could not be loaded; the
// failures of tests are in their results.
func (r Runner) runTests(ctx context.Context, f *file, logs *observer.ObservedLogs) ([]Result, error) {
	if err := f.load(ctx, r.Timeout); err != nil {
		return nil, err
	}
	tests, err := f.listTests(ctx)
	if err != nil {
		return nil, err
	}

	// If any test is marked with only, all others are skipped.
	hasOnly := slices.ContainsFunc(tests, func(t test.Test) bool { return t.Mode == "only" })
	var results []Result
	for testIndex, t := range tests {
		if !strings.Contains(t.Name, r.Filter) {
			continue
		}

		res := Result{Name: t.Name, Skipped: t.Mode == "skip" || (hasOnly && t.Mode != "only")}
		if !res.Skipped {
			began := time.Now()
			res.Err = f.runTest(ctx, testIndex)
			res.Lines = append(takeLoggedLines(logs), f.missingSecretsHint(res.Err)...)
			res.Took = time.Since(began)
		}
		results = append(results, res)
	}
	return results, nil
}

// testFilePattern matches the names of files with tests.
var testFilePattern = regexp.MustCompile(`(?i)\.test\.([cm]?[jt]s|[jt]sx)$`)

// Find lists the test files under the given folders. A path that names a file is always included, even if it is not
// named like a test.
func Find(paths []string) (files []string, err error) {
	for _, path := range paths {
		found, err := findUnder(path)
		if err != nil {
			return nil, err
		}
		files = append(files, found...)
	}

	if len(files) == 0 {
		return nil, fmt.Errorf("%w: there is no file such as hello.test.ts in %s", ErrNone, strings.Join(paths, ", "))
	}
	slices.Sort(files)
	return slices.Compact(files), nil
}

// findUnder is [Find] for one path. Finding no file is not an error.
func findUnder(path string) ([]string, error) {
	var files []string
	err := filepath.WalkDir(path, func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && name != path && belongsToTool(d.Name()) {
			return filepath.SkipDir
		}
		if !d.IsDir() && (name == path || testFilePattern.MatchString(name)) {
			files = append(files, filepath.Clean(name))
		}
		return nil
	})
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, fmt.Errorf("%s: %w", pathErr.Path, pathErr.Err) // without the name of the system call
	}
	return files, err
}

// None returns an error that explains why the files had no tests to run.
func None(files []string, filter string) error {
	if filter != "" {
		return fmt.Errorf("%w whose names contain %q", ErrNone, filter)
	}
	for _, name := range files {
		if !testFilePattern.MatchString(name) {
			ext := filepath.Ext(name)
			return fmt.Errorf("%w in %s: they belong in %s", ErrNone, name, strings.TrimSuffix(name, ext)+".test"+ext)
		}
	}
	return ErrNone
}

// belongsToTool reports whether a directory is one such as node_modules or .git, whose tests are not the project's.
func belongsToTool(dir string) bool { return dir == "node_modules" || strings.HasPrefix(dir, ".") }
