package cli_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/adminext/admintest"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// An older server ignores strict=true, so it must not get the write.
func TestStrictNeedsServerSupport(t *testing.T) {
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			t.Errorf("the server got %s %s, want only GET requests", r.Method, r.URL)
		}
		w.Header().Set("X-DGate-Index", "1")
	}))
	defer old.Close()

	sh := &shell{url: old.URL, dir: t.TempDir()}
	if got := sh.run(t, "route delete a --strict"); got.Code != 1 ||
		!strings.Contains(got.Stderr, "does not support --strict") {
		t.Errorf("delete --strict on an older server = %+v, want exit code 1 and 'does not support --strict'", got)
	}
}

// An older server plans with fewer checks, so deploy must not even abort a canary there.
func TestDeployNeedsServerSupport(t *testing.T) {
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, "/access") {
			t.Errorf("the server got %s %s, want only requests for /access", r.Method, r.URL)
		}
		w.Header().Set("X-DGate-Index", "1")
	}))
	defer old.Close()

	sh := &shell{url: old.URL, dir: t.TempDir()}
	file := filepath.Join(sh.dir, "shop.yaml")
	if err := os.WriteFile(file, []byte("project: shop\nconsumers: [{name: ada}]"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := sh.run(t, "deploy --now -f "+file); got.Code != 1 || !strings.Contains(got.Stderr, "too old for deploy") {
		t.Errorf("deploy on an older server = %+v, want exit code 1 and 'too old for deploy'", got)
	}
}

// A 0.4.0 server has only strict=true, sends bare messages, and rejects a canary with a parameter that it does not
// know.
func TestStrictAllWithServerWithoutRules(t *testing.T) {
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.RawQuery != "strict=true" {
			t.Errorf("the server got %s %s, want only strict=true as the query", r.Method, r.URL)
		}
		w.Header().Set("X-DGate-Index", "1")
		w.Header().Set("X-DGate-Strict", "true")
		w.Header().Set("X-DGate-Warning", "it is open")
	}))
	defer old.Close()

	sh := &shell{url: old.URL, dir: t.TempDir()}
	if got := sh.run(t, "route delete a --strict=all --ignore guard-removed"); got.Stderr != "warning: it is open\n" {
		t.Errorf("delete --strict=all on a server without rules = %+v, want only 'warning: it is open' on stderr", got)
	}
}

// combinationApp warns about a change that includes both the resource "guarded" and the resource "wide".
type combinationApp struct{ *admintest.App }

func (a combinationApp) Writer() *change.Writer {
	return &change.Writer{Trusted: true, Store: a.Store, Code: a}
}

func (combinationApp) WaitUntilLive(context.Context, uint64) error { return nil }

func (combinationApp) Check(_ context.Context, _ *state.DB, changes []change.Change) (lint.Findings, error) {
	for _, name := range []string{"guarded", "wide"} {
		if !slices.ContainsFunc(changes, func(c change.Change) bool { return c.TargetKey().Name == name }) {
			return nil, nil
		}
	}
	return lint.Findings{lint.GuardRemoved.New("opened")}, nil
}

func TestWarningsAcrossParts(t *testing.T) {
	mark.Bulky(t)
	mark.Long(t)
	if testing.Short() {
		t.Skip("it plans 10,000 resources")
	}

	var file strings.Builder
	file.WriteString("routes:\n- {name: wide, paths: [/*], methods: [GET]}\ncollections:\n")
	for i := range 10_000 { // they are sent between the deletions and the routes
		fmt.Fprintf(&file, "- {name: c%d}\n", i)
	}

	app := combinationApp{admintest.New(t)}
	srv := httptest.NewServer(adminext.New(func() (adminext.App, error) { return app, nil }, app.Logger()))
	defer srv.Close()
	sh := &shell{url: srv.URL, dir: t.TempDir(), stdin: file.String()}
	sh.mustRun(t, "route create guarded paths=/a methods=GET")
	if got := sh.run(t, "apply -f - --prune --strict"); got.Code != 1 ||
		!strings.Contains(got.Stderr, "warning: opened") {
		t.Errorf("exit code %d: %s", got.Code, got.Stderr)
	}

	sh.mustRun(t, "route get guarded")
}
