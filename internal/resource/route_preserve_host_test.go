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
			if want == ToggleUnset && method == "*" {
				if string(data) != released {
					t.Errorf("Encode without preserveHost = %s, want the released form %s", data, released)
				}
			}

			got, err := DecodeStored(kind, data)
			if err != nil {
				t.Errorf("DecodeStored(%s) = %v, want no error", data, err)
				continue
			}

			if got.(*Route).PreserveHost != want {
				t.Errorf("%s is read with PreserveHost %v, want %v", data, got.(*Route).PreserveHost, want)
			}
		}
	}
}
