package jwt

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestFetchErrorsHideCredentials(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/empty":
			_, _ = io.WriteString(w, "{}")
		case "/html":
			_, _ = io.WriteString(w, "<html>")
		case "/aborted":
			panic(http.ErrAbortHandler)
		default:
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(server.Close)

	for path, want := range map[string]string{
		"/empty":   server.URL + "/empty has no keys",
		"/html":    server.URL + "/html: invalid character",
		"/aborted": server.URL + "/aborted",
		"/missing": server.URL + "/missing responded with 404",
		"/%zz":     "invalid URL escape",
	} {
		address := "http://secret:secret@" + server.Listener.Addr().String() + path + "?key=secret"
		_, err := NewRemoteKeySet(address, "", server.Client()).fetch(t.Context())
		if err == nil {
			t.Errorf("fetching keys from %s succeeded, want an error with %q", path, want)
			continue
		}

		if !strings.Contains(err.Error(), want) {
			t.Errorf("fetching keys from %s = %v, want an error with %q", path, err, want)
		}
		if strings.Contains(err.Error(), "secret") {
			t.Errorf("fetching keys from %s = %v, want an error without the URL's credentials", path, err)
		}
	}
}
