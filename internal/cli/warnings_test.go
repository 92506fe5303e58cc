package cli_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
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

func TestStrictIsSentWithAcceptedNames(t *testing.T) {
	sh := newInterceptedShell(t, func(_ *admintest.App, _ http.ResponseWriter, r *http.Request) bool {
		const want = "ignore=changed-behavior&strict=true"
		if r.Method == http.MethodDelete && r.URL.RawQuery != want {
			t.Errorf("the server got the query %q, want %q", r.URL.RawQuery, want)
		}
		return false
	})
	sh.mustRun(t, "route create a paths=/a methods=GET", "route delete a --strict --ignore changed-behavior")
}

func TestFlagsWithoutEffectAreRefused(t *testing.T) {
	sh := newShell(t, nil)
	sh.expectOutput(t, "route delete a --strict=all", 1, `invalid argument "all"`)
	sh.expectOutput(t, "apply -f - --canary 5% --conclusive", 1, "--conclusive")
	sh.expectOutput(t, "restore backup --keep-instances", 1, "--keep-instances")
	sh.expectOutput(t, "revert 1 --keep-collections", 1, "--keep-collections")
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
	sh := &shell{url: srv.URL, dir: t.TempDir()}
	sh.applyText(t, "routes: [{name: guarded, paths: [/a], methods: [GET]}]", "", 0)
	sh.stdin = file.String()
	if got := sh.run(t, "apply -f - --prune --strict"); got.Code != 1 ||
		!strings.Contains(got.Stderr, "warning: opened") {
		t.Errorf("exit code %d: %s", got.Code, got.Stderr)
	}

	sh.mustRun(t, "route get guarded")
}
