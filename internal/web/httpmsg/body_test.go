package httpmsg

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestDetectMissingBody(t *testing.T) {
	long := strings.Repeat("query", 1000)
	for _, tt := range []struct {
		major        int
		method, body string
		want         bool
	}{
		{3, http.MethodGet, "", false},
		{3, http.MethodDelete, "", false},
		{3, http.MethodGet, "q", true},
		{3, http.MethodDelete, long, true},
		{3, http.MethodPost, "", true},
		{2, http.MethodGet, "", true},
	} {
		unsized := io.MultiReader(strings.NewReader(tt.body))
		r := httptest.NewRequestWithContext(t.Context(), tt.method, "/", unsized)
		r.ProtoMajor = tt.major
		DetectMissingBody(r)

		body, err := io.ReadAll(r.Body)
		if got := HasBody(r); got != tt.want || string(body) != tt.body || err != nil {
			t.Errorf("HTTP/%d %s with %.9q: HasBody = %t, and it reads %.9q, %v; want %t",
				tt.major, tt.method, tt.body, got, body, err, tt.want)
		}
	}
}
