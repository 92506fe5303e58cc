package resource

import "testing"

// An older release cannot read a step with the option, whatever its value.
func TestLevelOfServesRefused(t *testing.T) {
	for _, name := range []string{"namespace", "service", "route"} {
		kind, _ := KindByName(name)
		for _, value := range []string{"true", "false"} {
			data := `{"name":"a","use":[{"module":"m","servesRefused":` + value + `}]}`
			if got := kind.LevelOf([]byte(data)); got != 17 {
				t.Errorf("%s %s needs level %d, want 17", name, data, got)
			}
		}
	}
}
