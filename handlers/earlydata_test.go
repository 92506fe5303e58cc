package handlers

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func TestEarlyDataProvesNoAddress(t *testing.T) {
	for name, step := range map[string]resource.Step{
		"allow":     {Policy: "ip", Options: json.RawMessage(`{"allow": "10.0.0.0/8"}`)},
		"deny":      {Policy: "ip", Options: json.RawMessage(`{"deny": "192.0.2.1"}`)},
		"purge":     {Policy: "cache", Options: json.RawMessage(`{"purge": "10.0.0.0/8"}`)},
		"condition": {Policy: "caddy", Options: json.RawMessage(`"error 403"`), When: "!client_ip('10.0.0.0/8')"},
	} {
		for complete, want := range map[bool]int{true: http.StatusOK, false: http.StatusTooEarly} {
			r := httptest.NewRequest("PURGE", "https://shop.test/", nil)
			r.TLS.HandshakeComplete = complete
			if got := serveSteps(t, r, "10.0.0.1", step).Code; got != want {
				t.Errorf("%s, handshake complete: %t: got %d, want %d", name, complete, got, want)
			}
		}
	}
}
