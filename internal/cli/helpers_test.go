package cli_test

import (
	"bytes"
	"maps"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/adminext/admintest"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/cli"
	"github.com/dgate-io/caddy-dgate/internal/version"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // the heap is small, so the collector would run almost all the time
	m.Run()
}

// shell runs commands against a server.
type shell struct {
	store change.Store
	url   string
	dir   string
	env   map[string]string
	stdin string
	limit int // of the operations in a batch
}

// newShell starts the real admin API; files are written to the directory that FILES stands for.
func newShell(t *testing.T, files map[string]string) *shell {
	t.Helper()
	app := admintest.New(t)
	srv := httptest.NewServer(app.Handler())
	t.Cleanup(srv.Close)
	sh := &shell{store: app.Store, url: srv.URL, dir: t.TempDir(), env: map[string]string{}}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(sh.dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return sh
}

// result is what a command left.
type result struct {
	Code           int
	Stdout, Stderr string
}

// unsetVariable is a value in shell.env that removes the variable.
const unsetVariable = "(unset)"

// emptyEnv is an environment without variables.
func emptyEnv(string) (string, bool) { return "", false }

// run runs a command line, split at spaces; ␣ is a space inside a word.
func (sh *shell) run(t *testing.T, line string) result {
	t.Helper()
	args := strings.Fields(strings.ReplaceAll(line, "FILES", sh.dir))
	for i := range args {
		args[i] = strings.ReplaceAll(args[i], "␣", " ")
	}

	env := map[string]string{"DGATE_ADMIN_API": sh.url + "/dgate"}
	maps.Copy(env, sh.env)
	maps.DeleteFunc(env, func(_, value string) bool { return value == unsetVariable })
	var stdout, stderr bytes.Buffer
	program := cli.Program{
		Version: version.Info{Version: "test"},
		LookupEnv: func(name string) (string, bool) {
			value, set := env[name]
			return value, set
		},
	}

	program.Limits.Operations = sh.limit

	code := program.Run(t.Context(), args, strings.NewReader(sh.stdin), &stdout, &stderr)
	clean := func(b bytes.Buffer) string {
		return strings.NewReplacer(sh.dir, "FILES", strings.TrimPrefix(sh.url, "http://"), "HOST").Replace(b.String())
	}
	return result{code, clean(stdout), clean(stderr)}
}

// mustRun runs commands that have to succeed.
func (sh *shell) mustRun(t *testing.T, lines ...string) {
	t.Helper()
	for _, line := range lines {
		if got := sh.run(t, line); got.Code != 0 {
			t.Fatalf("%s: exit code %d, want 0: %s", line, got.Code, got.Stderr)
		}
	}
}

var metadata = regexp.MustCompile(`,\s+"createdAt": "[^"]+",\s+"updatedAt": "[^"]+",\s+"version": \d+`)

// withoutMetadata is the output without what the original server did not have.
func withoutMetadata(s string) string { return metadata.ReplaceAllString(s, "") }
