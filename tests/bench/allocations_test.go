//go:build !race

// With the race detector, a sync.Pool drops items at random, so allocations cannot be compared.

package bench

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

// A module in use allocates little more than one in the field modules.
func TestAllocationsOfSteps(t *testing.T) {
	server := benchmarkServer(t, benchmarkResources)
	allocations := func(path string) float64 {
		return testing.AllocsPerRun(200, func() {
			w := httptest.NewRecorder()
			server.ServeHTTP(w, benchmarkRequest(path, ""))
			if w.Code != http.StatusOK {
				t.Fatalf("GET %s = %d %q, want status 200", path, w.Code, w.Body)
			}
		})
	}

	for _, path := range []string{"/headers", "/response", "/json", "/answer"} {
		if step, last := allocations(path), allocations(path+"-modules"); step > 1.15*last {
			t.Errorf("%s: %v allocations in use, want at most 1.15 times the %v in modules", path, step, last)
		}
	}
}
