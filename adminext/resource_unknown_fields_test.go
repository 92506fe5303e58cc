package adminext_test

import (
	"net/http"
	"strings"
	"testing"
)

// Every endpoint that accepts unknown fields warns about them, and rejects them in strict mode.
func TestUnknownFields(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	s.setUp(t, `PUT /dgate/api/v1/collection {"name":"c","visibility":"public"}`)
	for _, tt := range []struct{ method, path, body, want string }{
		{"PUT", "route", `{"name":"r","paths":["/r"],"methods":["GET"],"uses":["orders"]}`, "did you mean use?"},
		{"DELETE", "route", `{"name":"r","namspace":"other"}`, "did you mean namespace?"},
		{"PUT", "namespace", `{"name":"n","denyByDefaults":true}`, "did you mean denyByDefault?"},
		{
			"PUT",
			"namespace",
			`{"name":"n"` + strings.Repeat(`,"a\r\n`+strings.Repeat("b", 500)+`":1`, 100) + `}`,
			"further unknown fields: 90",
		},
		{"PUT", "document", `{"id":"d","collection":"c","data":{},"expires":"2999-01-01"}`, "did you mean expiresAt?"},
		{"DELETE", "document", `{"id":"d","collection":"c","namspace":"other"}`, "did you mean namespace?"},
		{"POST", "explain", `{"method":"GET","url":"/","header":[]}`, "did you mean headers?"},
		{
			"POST",
			"module-test",
			`{"module":{"name":"m","payload":"ZXhwb3J0IHt9"},"request":{"method":"GET","url":"/","header":[]}}`,
			"request: unknown field",
		},
	} {
		path := "/dgate/api/v1/" + tt.path
		before := s.Index()
		strict := s.send(t, tt.method, path+"?strict=true", tt.body)
		if strict.status != http.StatusBadRequest {
			t.Errorf("strict %s %s = %d %s, want 400", tt.method, tt.path, strict.status, strict.body)
		}
		if !strings.Contains(strict.body, tt.want) {
			t.Errorf("strict %s %s = %s, want an error with %q", tt.method, tt.path, strict.body, tt.want)
		}
		if after := s.Index(); after != before {
			t.Errorf("index after strict %s %s = %d, want %d as before", tt.method, tt.path, after, before)
		}

		got := s.send(t, tt.method, path, tt.body)
		header := strings.Join(got.header.Values("X-DGate-Warning"), "\n")
		if got.status >= 300 {
			t.Errorf("%s %s = %d %s, want success", tt.method, tt.path, got.status, got.body)
		}
		if !strings.Contains(header, tt.want) {
			t.Errorf("%s %s has X-DGate-Warning %q, want it to contain %q", tt.method, tt.path, header, tt.want)
		}
		if len(header) > 4096 {
			t.Errorf("%s %s has %d bytes of X-DGate-Warning, want at most 4096", tt.method, tt.path, len(header))
		}
		if tt.method != "DELETE" && !strings.Contains(got.body, tt.want) {
			t.Errorf("%s %s has the body %s, want a warning with %q", tt.method, tt.path, got.body, tt.want)
		}
	}

	got := s.send(
		t, "PUT", "/dgate/api/v1/namespace?strict=true",
		`{"NAME":"n","denybydefault":true,"strictPaths":true,"version":3,"createdAt":"2020-01-01T00:00:00Z"}`,
	)
	if got.status != http.StatusCreated {
		t.Errorf("strict PUT with names in another case and metadata = %d %s, want 201", got.status, got.body)
	}
}
