package fetch

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/benchtest/seedtest"
)

func TestNormalURLsAgreeWithWHATWG(t *testing.T) {
	random := seedtest.Rand(1, 2)
	pick := func(most int, choices string) string {
		all := strings.Fields(choices)
		var picked strings.Builder
		for range 1 + random.IntN(most) {
			picked.WriteString(all[random.IntN(len(all))])
		}
		return picked.String()
	}
	compared := 0
	for range 50_000 {
		raw := pick(1, "http:// https:// http:// HTTP:// http:/ http:/// ftp://") +
			pick(3, "a api.test 127.0.0.1 . - -- 0 0x7f 256 A xn-- _ u@ [::1]") +
			pick(1, "/ / / :8080/ :80/ :443/ :080/ :0/ :/ :65536/ :+1/ ?") +
			pick(4, `a B 7 / . .. ? & = + , : ~ _ %2e # \ '`)
		got := parseNormalURL(raw)
		if got == nil {
			continue
		}
		if want, err := normalizeURL(raw); err != nil || *got != *want {
			t.Fatalf("%s: got %#v, want %#v, %v", raw, got, want, err)
		}
		compared++
	}
	if compared < 500 {
		t.Errorf("only %d URLs count as normal", compared)
	}
}
