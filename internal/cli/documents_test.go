package cli_test

import (
	"net/http"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/adminext/admintest"
)

// A script that deletes what it lists must not get other documents from a server that ignores the selection.
func TestListingByIDOnOlderServer(t *testing.T) {
	sh := newInterceptedShell(t, func(_ *admintest.App, _ http.ResponseWriter, r *http.Request) bool {
		query := r.URL.Query()
		query.Del("prefix")
		query.Del("after")
		r.URL.RawQuery = query.Encode()
		return false
	})
	sh.mustRun(t, "col mk c", "doc mk a collection=c data:=1", "doc mk b collection=c data:=1")

	for flag, message := range map[string]string{
		"--prefix b": "the server is too old for --prefix: upgrade it\n",
		"--after a":  "the server is too old for --after: upgrade it, or use --offset\n",
	} {
		got := sh.run(t, "doc ls collection=c "+flag)
		if diff := cmp.Diff(result{Code: 1, Stderr: message}, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", flag, diff)
		}
	}
}
