package adminext_test

import (
	"net/http"
	"strings"
	"testing"
)

func TestOldCLIAndProjects(t *testing.T) {
	const oldCLI = "DGate CLI v0.4.0"
	s := newServer(t)
	s.setUp(t, "POST "+applyPath+" "+applyBody(
		`{"kind":"consumer","put":{"name":"member"},"project":"shop"}`, `{"kind":"consumer","put":{"name":"free"}}`,
	))

	for _, path := range []string{"/dgate/api/v1/consumer", "/dgate/api/v1/consumer/default/member"} {
		for agent, shown := range map[string]bool{oldCLI: false, "curl": true} {
			got := s.send(t, "GET", path, "", "User-Agent", agent)
			if !strings.Contains(got.body, `"member"`) || strings.Contains(got.body, `"project"`) != shown {
				t.Errorf("%s gets %v from %s", agent, got, path)
			}
		}
	}

	for name, want := range map[string]int{"member": http.StatusBadRequest, "free": http.StatusOK} {
		body := applyBody(`{"kind":"consumer","delete":{"name":"` + name + `"}}`)
		got := s.send(
			t,
			"POST",
			applyPath,
			body,
			"User-Agent",
			oldCLI,
			"X-DGate-Source",
			"file",
		)
		if got.status != want {
			t.Errorf("pruning %s: got %v, want %d", name, got, want)
		}
	}
}
