package adminclient

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Only a refusal by Caddy makes the client send an origin, also for the console.
func TestOrigin(t *testing.T) {
	tests := map[string]struct {
		enforcesOrigin bool
		status         int // of DGate
		want           []string
	}{
		"not needed":       {false, http.StatusOK, []string{"POST 1 false", "GET  false"}},
		"refused by DGate": {false, http.StatusForbidden, []string{"POST 1 false", "GET  false"}},
		"enforced":         {true, http.StatusOK, []string{"POST 1 false", "POST 1 true", "GET  true"}},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			var got []string // the method, the body, and whether there was an origin
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				hasOrigin := r.Header.Get("Origin") == "http://"+r.Host
				got = append(got, fmt.Sprintf("%s %s %t", r.Method, body, hasOrigin))

				w.Header().Set("Content-Type", "application/json")
				if tt.enforcesOrigin && !hasOrigin {
					w.WriteHeader(http.StatusForbidden)
					return
				}
				w.Header().Set(indexHeader, "1")
				w.WriteHeader(tt.status)
			}))
			defer server.Close()

			client, err := New(Options{Address: server.URL})
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()

			if _, err := client.Do(t.Context(), Post(1, "x")); (err == nil) != (tt.status == http.StatusOK) {
				t.Errorf("Do: %v, want the status %d", err, tt.status)
			}
			client.ProxyHandler(nil).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/dgate/x", nil))

			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("the requests differ (-want +got):\n%s", diff)
			}
		})
	}
}
