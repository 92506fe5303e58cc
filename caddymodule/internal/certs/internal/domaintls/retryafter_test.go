package domaintls_test

import (
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/certs/internal/domaintls"
)

func TestParseRetryAfter(t *testing.T) {
	for detail, want := range map[string]string{
		"slow down (retry after 2030-01-05 03:04:05 UTC)": "2030-01-05 03:04:05",
		"retry after 2031-01-01 00:00:00 UTC":             "2031-01-01 00:00:00",
		"slow down":                                       "0001-01-01 00:00:00",
	} {
		if got := domaintls.ParseRetryAfter(detail).Format(time.DateTime); got != want {
			t.Errorf("ParseRetryAfter(%q) = %s, want %s", detail, got, want)
		}
	}
}
