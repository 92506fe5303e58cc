package cli_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/adminext/admintest"
)

// newLaggingShell returns a shell whose node has good.yaml, and has missed that the leader has got bad.yaml since.
func newLaggingShell(t *testing.T, hasLeader bool) (lagging, leader *shell) {
	t.Helper()
	leader = newShell(t, map[string]string{
		"good.yaml": "project: shop\nservices: [{name: s, urls: [http://good]}]",
		"bad.yaml":  "project: shop\nservices: [{name: s, urls: [http://bad]}]",
	})
	leader.mustRun(t, "apply -f FILES/good.yaml", "apply -f FILES/bad.yaml")

	node := admintest.New(t)
	local := node.Handler()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		isWrite := strings.HasSuffix(r.URL.Path, "/apply") && !query.Has("dryRun")
		if hasLeader && (isWrite || query.Get("consistency") == "strong") {
			http.Redirect(w, r, leader.url+r.URL.RequestURI(), http.StatusTemporaryRedirect)
			return
		}
		local.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)

	direct := httptest.NewServer(local)
	(&shell{url: direct.URL, dir: leader.dir}).mustRun(t, "apply -f FILES/good.yaml")
	direct.Close()

	if !hasLeader {
		node.BarrierError = context.DeadlineExceeded
	}
	return &shell{url: server.URL, dir: leader.dir}, leader
}

func TestRevertThroughLaggingNode(t *testing.T) {
	for _, command := range []string{"apply", "deploy --now"} {
		t.Run(command, func(t *testing.T) {
			const hasLeader = true
			lagging, leader := newLaggingShell(t, hasLeader)

			lagging.mustRun(t, command+" --follow -f FILES/good.yaml")
			if got := leader.run(t, "diff -f FILES/good.yaml"); got.Code != 0 {
				t.Errorf("the leader differs from the files: %+v, want that it has them", got)
			}
		})
	}
}

func TestUnchangedFilesWithoutLeader(t *testing.T) {
	const hasLeader = false
	lagging, _ := newLaggingShell(t, hasLeader)

	for command, want := range map[string]result{
		"deploy":           {Code: 1, Stderr: "no leader responded"},
		"deploy --now":     {Code: 1, Stderr: "Only a leader knows what is live"},
		"apply --strict":   {Code: 1, Stderr: "no leader responded"},
		"apply":            {Stdout: "nothing to change", Stderr: "only with this node's data"},
		"apply --replace":  {Stdout: "nothing to change", Stderr: "only with this node's data"},
		"apply --dry-run":  {Stdout: "nothing to change"},
		"deploy --dry-run": {Stdout: "The checks have passed"},
		"diff":             {Stdout: "nothing to change"},
	} {
		got := lagging.run(t, command+" -f FILES/good.yaml")
		has := func(text, part string) bool { return strings.Contains(text, part) && (part != "" || text == "") }
		if got.Code != want.Code || !has(got.Stdout, want.Stdout) || !has(got.Stderr, want.Stderr) {
			t.Errorf("%s: got %+v, want a result with %+v", command, got, want)
		}
	}
}
