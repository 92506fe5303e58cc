package proxy

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"

	"github.com/dgate-io/caddy-dgate/handlers/internal/caddycompat"
)

// The counter of this version of Caddy can be set, and a changed one is noticed.
func TestRequestCounter(t *testing.T) {
	counter, err := caddycompat.FindRequestCounter(reflect.TypeFor[reverseproxy.Host]())
	if err != nil {
		t.Fatal(err)
	}

	host := new(reverseproxy.Host)
	counter.Set(host, 7)
	if host.NumRequests() != 7 || host.Fails() != 0 {
		t.Errorf("%d requests, %d fails", host.NumRequests(), host.Fails())
	}
	if _, err := caddycompat.FindRequestCounter(reflect.TypeFor[struct{ numRequests int64 }]()); err == nil {
		t.Error("a field of another type was accepted")
	}
}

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
