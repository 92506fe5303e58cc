package proxy

import (
	"encoding/json"
	"testing"
)

func TestFastPathSupports(t *testing.T) {
	for proxy, want := range map[string]bool{
		`{}`: true,
		`{"load_balancing": {}, "health_checks": {}, "transport": {}, "stream_timeout": "1h"}`: true,
		`{"load_balancing": {}, "headers": {}}`:                                                false,
		`{"flush_interval": -1}`:                                                               false,
		`{"request_buffers": 1}`:                                                               false,
		`{"response_buffers": 1}`:                                                              false,
		`{"a_future_option": 1}`:                                                               false,
	} {
		if got := fastPathSupports(json.RawMessage(proxy)); got != want {
			t.Errorf("%s: got %t", proxy, got)
		}
	}
}
