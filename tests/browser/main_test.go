package browser

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestMain(m *testing.M) {
	harness.AfterTests = closeSharedBrowser
	harness.Main(m)
}

// programs are the names that Chromium and Chrome have on PATH.
var programs = []string{"chromium", "chromium-browser", "google-chrome", "google-chrome-stable", "chrome"}

// headlessShell is Chromium without its user interface, which takes much less processor time. It ignores a profile's
// preferences, so tests with options of their own do not get it.
const headlessShell = "chromium-headless-shell"

// shared is the browser of all tests that need no options of their own. Starting one takes seconds.
var shared struct {
	once sync.Once
	ctx  context.Context
	end  context.CancelFunc
	err  error
}

// newBrowser returns the first tab of a browser that knows nothing yet. It ends with the test.
//
// Without options, that is a context of the shared browser, which has its own cookies, storage and connections.
func newBrowser(t *testing.T, options ...chromedp.ExecAllocatorOption) tab {
	t.Helper()
	if len(options) > 0 {
		ctx, end := newAllocator(findBrowser(t, programs), options...)
		t.Cleanup(end)
		return newTab(t, ctx)
	}

	path := findBrowser(t, append([]string{headlessShell}, programs...))
	shared.once.Do(func() { startSharedBrowser(path) })
	if shared.err != nil {
		t.Fatal(shared.err)
	}
	return newTab(t, shared.ctx, chromedp.WithNewBrowserContext())
}

func startSharedBrowser(path string) {
	allocator, end := newAllocator(path)
	shared.end = end
	shared.ctx, _ = chromedp.NewContext(allocator) //nolint:fatcontext // this runs once, and ends with the allocator
	shared.err = chromedp.Do(shared.ctx)
}

func closeSharedBrowser() {
	if shared.ctx == nil {
		return
	}
	defer shared.end()

	// A browser that is asked to end removes its files.
	ctx, cancel := context.WithTimeout(shared.ctx, harness.Patience)
	defer cancel()
	if err := chromedp.Cancel(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "end of the browser:", err)
	}
}

// findBrowser returns the path of the first of some programs that is installed, or skips the test.
func findBrowser(t *testing.T, names []string) string {
	t.Helper()
	for _, name := range names {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	t.Skipf("PATH has no browser: none of %q", names)
	return ""
}

func newAllocator(path string, more ...chromedp.ExecAllocatorOption) (context.Context, context.CancelFunc) {
	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(path), chromedp.StartTimeout(harness.Patience), chromedp.DisableGPU,
		chromedp.NoSandbox, // AppArmor denies it on hosted runners, and the browser opens only the tests' pages
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"), // it connects to nobody else
	)
	return chromedp.NewExecAllocator(context.Background(), append(options, more...)...)
}
