package cli_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/adminext/admintest"
	"github.com/dgate-io/caddy-dgate/internal/cli"
)

func TestLastUseOnTerminal(t *testing.T) {
	mux := http.NewServeMux()
	mux.Handle("/", admintest.New(t).Handler())
	mux.HandleFunc("/dgate/stats/keys", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Dgate-Index", "1")
		fmt.Fprint(
			w, `{"data": {"keys": [{"namespace": "default", "name": "prod", "lastUsed": "2019-06-15T12:00:00Z"}]}}`,
		)
	})

	server := httptest.NewServer(mux)
	defer server.Close()
	sh := &shell{url: server.URL, dir: t.TempDir()}
	sh.mustRun(t, "consumer create ada", "key create prod consumer=ada")
	for _, line := range []string{"key list", "key list -o table", "key get prod"} {
		terminal, screen := openTerminal(t)
		cli.Program{LookupEnv: emptyEnv}.Run(
			t.Context(), append(strings.Fields(line), "--admin", sh.url), strings.NewReader(""), terminal, terminal,
		)
		if got := screen(); !strings.Contains(got, "2019-06-1") || !strings.Contains(got, "ada") {
			t.Errorf("%s on a terminal:\n%s", line, got)
		}
		if got := sh.run(t, line); got.Code != 0 || strings.Contains(got.Stdout+got.Stderr, "2019-06-1") {
			t.Errorf("%s in a pipe: %+v", line, got)
		}
	}
}
