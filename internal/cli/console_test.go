package cli

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// The console of a server is shown to who knows the address, with the credentials of the command.
func TestConsole(t *testing.T) {
	t.Parallel()
	admin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/access") {
			w.Header().Set("X-DGate-Index", "1")
			io.WriteString(w, "{}") //nolint:errcheck // the command fails
			return
		}

		// Caddy's admin endpoint refuses browsers by them
		for _, name := range []string{"Origin", "Referer", "Cookie", "Sec-Fetch-Mode"} {
			if r.Header.Get(name) != "" {
				t.Errorf("the server sees %s", name)
			}
		}

		//nolint:errcheck // the test compares it
		io.WriteString(w, r.Method+" "+r.Host+r.RequestURI+" "+r.Header.Get("Authorization"))
	}))
	defer admin.Close()

	ctx, stop := context.WithCancel(t.Context())
	out, to := io.Pipe()
	code := make(chan int, 1)
	go func() {
		defer to.Close()
		code <- Program{}.Run(
			ctx, []string{"console", "--admin", admin.URL + "/edge/dgate", "--token", "\"secret\"\r\n"},
			strings.NewReader(""), to, t.Output(),
		)
	}()

	page, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	page = strings.TrimSpace(page)
	host := strings.TrimPrefix(admin.URL, "http://")
	base := strings.TrimSuffix(page, "/dgate/")

	for url, want := range map[string]string{
		page:                           "200 GET " + host + "/edge/dgate/ Bearer secret",
		page + "api/v1/x%2Fy?a=%20b":   "200 GET " + host + "/edge/dgate/api/v1/x%2Fy?a=%20b Bearer secret",
		base[:len(base)-1] + "/dgate/": "404 404 page not found\n",
		base[:strings.LastIndex(base, "/")] + "/dgate/": "404 404 page not found\n",
	} {
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
		if err != nil {
			t.Fatal(err)
		}

		r.Header = http.Header{"Origin": {"null"}, "Referer": {page}, "Cookie": {"a=b"}, "Sec-Fetch-Mode": {"navigate"}}
		res, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}

		body, err := io.ReadAll(res.Body)
		res.Body.Close()
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, res.Status[:4]+string(body)); diff != "" {
			t.Errorf("GET %s (-want +got):\n%s", url, diff)
		}
	}

	stop()
	if got := <-code; got != 0 {
		t.Errorf("the interrupted console ended with exit code %d, want 0", got)
	}
}

// No address is printed for a console that nobody could use.
func TestConsolePrintsNoAddressWhenUnauthorized(t *testing.T) {
	t.Parallel()
	admin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer admin.Close()
	var out strings.Builder
	code := (Program{}).Run(
		t.Context(), []string{"console", "--admin", admin.URL}, strings.NewReader(""), &out, io.Discard,
	)
	if code != 1 || out.Len() > 0 {
		t.Errorf("it ends with %d, after %q", code, &out)
	}
}
