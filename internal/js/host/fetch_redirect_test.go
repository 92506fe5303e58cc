package host_test

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
)

// What arrives behind a redirect is what Node.js sends there: another port is another origin.
func TestFetchRedirects(t *testing.T) {
	show := func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		_ = json.NewEncoder(w).Encode([]string{
			r.Method,
			string(body),
			r.Header.Get("Authorization"),
			r.Header.Get("Cookie"),
			r.Header.Get("Referer"),
			r.Header.Get("Content-Type"),
		})
	}

	other := httptest.NewServer(http.HandlerFunc(show))
	defer other.Close()
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/here" {
			show(w, r)
			return
		}
		status := map[string]int{"/302": 302, "/303": 303, "/307": 307}[r.URL.Path]
		w.Header().Set("Location", r.URL.Query().Get("to"))
		w.WriteHeader(status)
	}))
	defer srv.Close()

	secrets := `headers: { Authorization: "s", Cookie: "a=1", "Content-Type": "x/y" }`
	tests := map[string]struct {
		path, options, to string
		want              []string
	}{
		"GET, here":      {"/302", secrets, "/here", []string{"GET", "", "s", "a=1", "", "x/y"}},
		"GET, elsewhere": {"/302", secrets, other.URL, []string{"GET", "", "", "", "", "x/y"}},
		"POST, 302": {
			"/302", `method: "POST", body: "b", ` + secrets, "/here", []string{"GET", "", "s", "a=1", "", ""},
		},
		"PUT, 302": {
			"/302", `method: "PUT", body: "b", ` + secrets, "/here", []string{"PUT", "b", "s", "a=1", "", "x/y"},
		},
		"DELETE, 302": {"/302", `method: "DELETE"`, other.URL, []string{"DELETE", "", "", "", "", ""}},
		"PUT, 303":    {"/303", `method: "PUT", body: "b"`, "/here", []string{"GET", "", "", "", "", ""}},
		"POST, 307": {
			"/307", `method: "POST", body: "b", ` + secrets, other.URL, []string{"POST", "b", "", "", "", "x/y"},
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			text, err := fetchHostFor(t, fetch.New(fetch.Options{}), srv).Eval(t,
				`return (await fetch(B + "`+tt.path+`?secret=1&to=`+url.QueryEscape(tt.to)+`", { `+tt.options+
					` })).json()`)
			if err != nil {
				t.Fatal(err)
			}

			var got []string
			if err := json.Unmarshal([]byte(text), &got); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}
