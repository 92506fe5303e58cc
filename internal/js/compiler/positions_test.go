package compiler

import (
	"slices"
	"testing"
)

func TestFindWord(t *testing.T) {
	for code, want := range map[string][]int{
		"super()":             {0, 6},
		"{super ()}":          {1, 8},
		"[...super()]":        {4, 10},
		"a.super(); super()":  {11, 17},
		"mysuper(); $super()": nil,
		"\uFEFFsuper()":       {3, 9},
		"a1super()":           nil,
		"super.a()":           nil,
		"":                    nil,
	} {
		if got := findWord(superCall, []byte(code)); !slices.Equal(got, want) {
			t.Errorf("%q: at %v, want %v", code, got, want)
		}
	}
}
