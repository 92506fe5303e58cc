package resource

import (
	"slices"
	"testing"
)

func TestLevelOfTaggedField(t *testing.T) {
	const level = 22
	kind := *MustKind("namespace")
	kind.Fields = slices.Clone(kind.Fields)
	i := slices.IndexFunc(kind.Fields, func(f Field) bool { return f.Name == "strictPaths" })
	if err := kind.Fields[i].applyTagOption("level=22"); err != nil {
		t.Fatal(err)
	}

	for data, want := range map[string]int{
		`{"name":"n"}`:                        0,
		`{"name":"n","tags":["strictPaths"]}`: 0,
		`{"name":"n","strictPaths":true}`:     level,
	} {
		if got := kind.LevelOf([]byte(data)); got != want {
			t.Errorf("LevelOf(%s) = %d, want %d", data, got, want)
		}
	}
}
