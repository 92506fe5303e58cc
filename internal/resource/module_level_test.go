package resource_test

import (
	"fmt"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func TestScheduleLevel(t *testing.T) {
	for text, want := range map[string]int{
		"": 1, "@every 24h": 6, "0 */12 * * *": 6, "@daily": 6, "@every 1d": 12, "0 */24 * * *": 12,
	} {
		data := fmt.Appendf(nil, `{"name":"m","namespace":"default","payload":"eA==","schedule":%q}`, text)
		if got := resource.MustKind("module").LevelOf(data); got != want {
			t.Errorf("%q needs level %d, want %d", text, got, want)
		}
	}
}
