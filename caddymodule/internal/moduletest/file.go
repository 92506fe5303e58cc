package moduletest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/gateway/moduledata"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/js/host/storage"
	"github.com/dgate-io/caddy-dgate/internal/js/host/test"
	"github.com/dgate-io/caddy-dgate/internal/js/npm"
	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
)

// file is a running test file.
type file struct {
	path, dir string
	env       map[string]string
	log       *zap.Logger
	pool      *js.Pool
	vm        *js.VM

	adviceForUnset func(name string) string // see [Runner.AdviceForUnset]
	gateways       []*gateway

	mu                  sync.Mutex
	missingPlaceholders []string // the placeholders of secrets and keys that had no value

	// bundles caches bundled modules, so that each gateway of the file need not bundle them again.
	bundles   npm.Cache
	bundlesMu sync.Mutex
	// scripts is [Runner.Scripts]. The engine of the tests has other host modules, and cannot use it.
	scripts *js.ScriptCache
}

// noNetwork is the network behind the global fetch function in test code. It rejects all connections.
type noNetwork struct{}

func (noNetwork) Dial(_ context.Context, address string, _ bool) (net.Conn, error) {
	return nil, fmt.Errorf("tests have no network access: %s; use a gateway's fetch method", address)
}

// noOwnState makes the "dgate/state" module fail in test code.
func noOwnState(context.Context) (*change.Writer, error) {
	return nil, errors.New("a test has no store of its own: use a gateway's, as in gw.state.getDocument(…)")
}

// newEngine returns the script engine for tests.
func (f *file) newEngine() *js.Engine {
	data := moduledata.New(noOwnState, nil)
	deps := host.Deps{
		Fetch:     fetch.New(fetch.Options{FakeNetwork: noNetwork{}}),
		Documents: data,
		Secrets:   data,
		Cache:     storage.New(),
		Limiter:   ratelimit.New(),
	}
	return js.NewEngine(js.Options{
		Hooks:   []string{test.Run},
		Globals: host.Globals(deps),
		Modules: append(host.Modules(deps), test.Module(f.newGateway), test.Runner()),
	})
}

// load compiles the file, and runs its top level.
func (f *file) load(ctx context.Context, timeout time.Duration) error {
	source, err := readSource(f.path)
	if err != nil {
		return err
	}

	engine := f.newEngine()
	limits := js.Limits{CPU: timeout, Timeout: timeout}
	entry := fmt.Sprintf("import %q;\nexport { %s } from %q;\n", "./"+source.Name, test.Run, test.Runner().Name)
	program, err := engine.Compile(ctx, []js.Source{{Name: "entry of tests", Code: []byte(entry)}, source}, limits)
	if err != nil {
		return err
	}

	f.pool = engine.NewPool(program, limits, f.log)
	f.vm, err = f.pool.Get(ctx)
	return err
}

// replaceVM replaces a VM that can no longer run. The file's variables and gateways are discarded with it.
func (f *file) replaceVM(ctx context.Context) error {
	err := f.closeGateways(func(*gateway) bool { return true })
	f.pool.Put(f.vm)
	f.vm = nil
	if err != nil {
		return err
	}

	f.vm, err = f.pool.Get(ctx)
	return err
}

// closeGateways closes and removes the gateways for which shouldClose returns true.
func (f *file) closeGateways(shouldClose func(*gateway) bool) error {
	var errs []error
	f.gateways = slices.DeleteFunc(f.gateways, func(g *gateway) bool {
		if !shouldClose(g) {
			return false
		}
		errs = append(errs, g.close())
		return true
	})
	return errors.Join(errs...)
}

// readSource reads a file and bundles its imports from other files and packages.
func readSource(path string) (source js.Source, err error) {
	source.Name = filepath.Base(path)
	if source.Code, err = os.ReadFile(path); err != nil {
		return source, err
	}
	if source.Code, err = text.DecodeToUTF8(source.Code); err != nil {
		return source, err
	}

	// No import refers to a stored module, so all of them are bundled.
	isDGateModule := func(string) bool { return false }
	code, bundled, err := npm.File{Path: path, Code: source.Code, IsDGateModule: isDGateModule}.Bundle()
	if bundled {
		source.Code = code
	}
	if bundled || strings.Contains(filepath.Ext(path), "js") {
		source.Lang = js.JavaScript
	}
	return source, err
}

// scope is the VM scope that tests run in.
type scope struct{}

// Namespace returns the namespace in which tests access a gateway's data.
func (scope) Namespace() string { return "default" }

// runnerHook is the index of the only hook, test.Run. Without arguments it lists the tests, and with an index it runs
// one.
const runnerHook = 0

// listTests returns the tests that the file defines.
func (f *file) listTests(ctx context.Context) (tests []test.Test, err error) {
	run := f.vm.Start(ctx, runnerHook, scope{})
	defer run.End()
	v, err := run.Wait()
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal([]byte(v.String()), &tests)
	return tests, err
}

// runTest runs the test with the given index, after resetting the clock and the rate limits. It returns the test's
// failure, if any. Afterwards it closes the gateways that the test has created, and replaces the VM if necessary.
func (f *file) runTest(ctx context.Context, testIndex int) error {
	if f.vm == nil {
		return errors.New("not run: the file could not be reloaded after an earlier test failed")
	}

	clock.Reset()
	for _, g := range f.gateways {
		g.resetLimits()
	}

	run := f.vm.Start(ctx, runnerHook, scope{}, f.vm.Runtime().ToValue(testIndex))
	_, err := run.Wait()
	if err == nil {
		err = unhandledRejections(run)
	}

	testCall := f.vm.CallNumber() // the VM's number for this test's run
	run.End()
	err = cmp.Or(err, f.cleanUpAfterTest(testCall))

	// A VM that has been interrupted, by a limit, a panic or cancellation, cannot run the next test.
	switch js.KindOf(err) {
	case js.CPU, js.Timeout, js.Heap, js.Stack, js.Panic, js.Cancelled:
		if replaceErr := f.replaceVM(ctx); replaceErr != nil {
			return replaceErr
		}
	}
	return err
}

// cleanUpAfterTest collects the failures that happened after a response, as in ctx.waitUntil, and closes the gateways
// that the VM's call testCall has created. It returns the first error.
func (f *file) cleanUpAfterTest(testCall uint64) error {
	var errs []error
	for _, g := range f.gateways {
		errs = append(errs, g.fakes.takeLateFailure())
	}
	closeErr := f.closeGateways(func(g *gateway) bool { return g.creatorCall == testCall })
	return cmp.Or(append(errs, closeErr)...)
}

// unhandledRejections returns the unhandled promise rejections of a test.
func unhandledRejections(run *js.Run) error {
	var errs []error
	for _, e := range run.TakeUnhandledRejections() {
		e.Message += "\n(in a promise that the test does not await)"
		errs = append(errs, e)
	}
	return errors.Join(errs...)
}

func (f *file) close() error {
	clock.Reset()
	err := f.closeGateways(func(*gateway) bool { return true })

	if f.vm != nil {
		f.pool.Put(f.vm)
	}
	if f.pool != nil {
		f.pool.Close()
	}
	return err
}

var _ native.NamespacedScope = scope{}
