package resource

import (
	"maps"
	"testing"
)

func TestReferencedKindsByField(t *testing.T) {
	for kind, want := range map[string]map[string]string{
		"namespace": {},
		"route":     {"namespace": "namespace", "service": "service", "modules": "module"},
		"document":  {"collection": "collection"},
		"key":       {"namespace": "namespace", "consumer": "consumer"},
	} {
		if got := MustKind(kind).ReferencedKindsByField(); !maps.Equal(got, want) {
			t.Errorf("%s refers to %v, want %v", kind, got, want)
		}
	}
}
