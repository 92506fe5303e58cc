package script_test

import (
	"testing"
	"time"

	"go.uber.org/zap/zaptest/observer"
)

// Doubtful arguments work, with one warning that has the position.
func TestDoubtfulArgumentsWarn(t *testing.T) {
	for code, tt := range map[string]struct{ want, warning string }{
		`new Response(md5("a").byteLength)`:                            {"16", ""},
		`Response.json(1, { status: 205 })`:                            {"", "allows no body"},
		`new Response(await Response.json(1, { status: 204 }).text())`: {"1", "allows no body"},
		`Response.json(1, { status: 201 })`:                            {"1", ""},
	} {
		const head = "import { md5 } from 'dgate/crypto';\nexport const requestHandler = async () => "
		withFakeTime(t, head+code, func(t *testing.T, ask askFunc, logs *observer.ObservedLogs) {
			for range 2 {
				if got := ask("/", time.Hour); got != tt.want {
					t.Errorf("%s: got %q, want %q", code, got, tt.want)
				}
			}
			if n := logs.FilterMessageSnippet(":2:").FilterMessageSnippet(tt.warning).Len(); n != min(
				len(tt.warning), 1,
			) {
				t.Errorf("%s: %d warnings with %q in %v", code, n, tt.warning, logs.All())
			}
		})
	}
}
