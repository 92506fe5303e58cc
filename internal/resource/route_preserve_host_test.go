package resource

import "testing"

func TestStoredPreserveHost(t *testing.T) {
	const released = `{"name":"r","paths":["/"],"methods":["*"],"preserveHost":false,"stripPath":false,"namespace":"a"}`
	kind := MustKind("route")
	for _, method := range []string{"*", "PURGE"} {
		for _, want := range []Toggle{ToggleUnset, ToggleOff, ToggleOn} {
			route := &Route{
				Name:         "r",
				Namespace:    "a",
				Paths:        []string{"/"},
				Methods:      []string{method},
				PreserveHost: want,
			}

			data, _ := Encode(route)
			if want == ToggleUnset && method == "*" && string(data) != released {
				t.Errorf("stored %s, want %s", data, released)
			}
			got, err := DecodeStored(kind, data)
			if err != nil || got.(*Route).PreserveHost != want || kind.LevelOf(data) != 1 {
				t.Errorf("%s is read as %+v, at level %d: %v", data, got, kind.LevelOf(data), err)
			}
		}
	}
}

func TestLevelOfCheckScheme(t *testing.T) {
	data := []byte(`{"proxy":{"health_checks":{"active":{"scheme":"http"}}}}`)
	if got := MustKind("service").LevelOf(data); got != levelCheckScheme {
		t.Errorf("level %d, want %d", got, levelCheckScheme)
	}
}
