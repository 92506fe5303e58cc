package resource

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Nodes of earlier versions cannot route other than the usual methods: they must not find them.
func TestStoredMethods(t *testing.T) {
	tests := map[string]struct{ methods, stored, all []string }{
		"usual":    {[]string{"PUT", "GET"}, []string{"PUT", "GET"}, nil},
		"any":      {[]string{"*"}, []string{"*"}, nil},
		"some not": {[]string{"PURGE", "GET", "QUERY"}, []string{"GET"}, []string{"PURGE", "GET", "QUERY"}},
		"none":     {[]string{"PURGE"}, []string{}, []string{"PURGE"}},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			route := &Route{Name: "r", Namespace: "n", Paths: []string{"/"}, Methods: tt.methods}
			data, err := Encode(route)
			if err != nil {
				t.Fatal(err)
			}

			var stored struct{ Methods, AllMethods []string }
			if err := json.Unmarshal(data, &stored); err != nil {
				t.Fatal(err)
			}
			diff := cmp.Diff([][]string{tt.stored, tt.all}, [][]string{stored.Methods, stored.AllMethods})
			if diff != "" {
				t.Errorf("stored (-want +got):\n%s", diff)
			}

			again, err := DecodeStored(MustKind("route"), data)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(route, again); diff != "" {
				t.Errorf("read again (-want +got):\n%s", diff)
			}
		})
	}
}
