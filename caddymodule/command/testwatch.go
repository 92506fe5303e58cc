package command

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/moduletest"
	"github.com/dgate-io/caddy-dgate/internal/lib/text/codeframe"
	"github.com/dgate-io/caddy-dgate/internal/lib/watch"
)

// testPollInterval is the interval at which files are polled. Tests rerun once a changed file is the same in two
// consecutive polls.
const testPollInterval = 30 * time.Millisecond

// runAndWatch runs the tests, and reruns them whenever files change. If only test files have changed, it reruns only
// those files.
func (t testOptions) runAndWatch(ctx context.Context, out io.Writer, paths []string) error {
	folders := foldersOf(paths)
	// A test may read any file, but a log is probably this command's output.
	notLog := func(name string) bool { return filepath.Ext(name) != ".log" && name != "nohup.out" }
	// A stamp identifies one version of a file.
	readStamps := func() []watch.Stamp { return watch.StampsBelow(notLog, folders...) }
	lastStamps := readStamps()

	t.runAffected(ctx, out, paths, nil)
	watcher := watch.Start(testPollInterval, lastStamps, readStamps, func(context.Context) {
		currentStamps := readStamps()
		changed := watch.Changed(lastStamps, currentStamps)
		lastStamps = currentStamps
		const maxNamedFiles = 3
		fmt.Fprintf(out, "\n%s changed\n", strings.Join(changed[:min(len(changed), maxNamedFiles)], ", "))
		t.runAffected(ctx, out, paths, changed)
	})

	<-ctx.Done()
	watcher.Stop()
	return nil
}

// runAffected runs the tests in paths that the changed files may affect, or all of them if changed is empty. Unless
// ctx is canceled, it then prints any error, and says that it waits for changes.
func (t testOptions) runAffected(ctx context.Context, out io.Writer, paths, changed []string) {
	testFiles, err := moduletest.Find(paths)
	if err == nil {
		err = t.runOnce(ctx, out, affectedTests(testFiles, changed))
	}
	if ctx.Err() != nil {
		return
	}

	// An error without a message has nothing to add to the output of the run.
	if err != nil && err.Error() != "" {
		fmt.Fprintln(out, err)
	}
	fmt.Fprintln(out, styleOf(out).Paint(codeframe.Gray, "waiting for changes; press Ctrl+C to stop"))
}

// affectedTests returns the changed files if there are some and all are test files. Otherwise it returns testFiles.
func affectedTests(testFiles, changed []string) []string {
	isOtherFile := func(name string) bool { return !slices.Contains(testFiles, name) }
	if len(changed) == 0 || slices.ContainsFunc(changed, isOtherFile) {
		return testFiles
	}
	return slices.Clone(changed)
}

// foldersOf returns the distinct directories in paths, with each file replaced by its parent directory.
func foldersOf(paths []string) []string {
	folders := make([]string, len(paths))
	for i, path := range paths {
		folders[i] = filepath.Clean(path)
		if info, err := os.Stat(path); err == nil && !info.IsDir() {
			folders[i] = filepath.Dir(path)
		}
	}
	slices.Sort(folders)
	return slices.Compact(folders)
}
