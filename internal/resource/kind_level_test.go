package resource

import (
	"slices"
	"testing"
)

func TestLevelOfTaggedField(t *testing.T) {
	const level = 23
	kind := *MustKind("namespace")
	kind.Fields = slices.Clone(kind.Fields)
	i := slices.IndexFunc(kind.Fields, func(f Field) bool { return f.Name == "denyByDefault" })
	if err := kind.Fields[i].applyTagOption("level=23"); err != nil {
		t.Fatal(err)
	}

	for data, want := range map[string]int{
		`{"name":"n"}`:                          0,
		`{"name":"n","tags":["denyByDefault"]}`: 0,
		`{"name":"n","denyByDefault":true}`:     level,
	} {
		if got := kind.LevelOf([]byte(data)); got != want {
			t.Errorf("LevelOf(%s) = %d, want %d", data, got, want)
		}
	}
}
