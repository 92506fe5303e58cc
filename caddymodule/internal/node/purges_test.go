package node

import (
	"fmt"
	"slices"
	"testing"
)

// TestPurgeSince: a node does what it has not done yet, but for its own purges, and removes all if it cannot tell.
func TestPurgeSince(t *testing.T) {
	n := New(Key{Memory: true})
	var full []purge
	for i := range maxPurges {
		full = append(full, purge{ID: fmt.Sprint("full", i), What: []byte("x")})
	}

	last := []purge{{"a", "other", []byte("1")}, {"b", n.processID, []byte("2")}, {"c", "other", []byte("3")}}
	tests := map[string]struct {
		last      []purge
		done      string
		want      []string
		doneAfter string
	}{
		"none":             {nil, "", nil, ""},
		"first ones":       {last, "", []string{"1", "3"}, "c"},
		"one":              {last, "b", []string{"3"}, "c"},
		"nothing new":      {last, "c", nil, "c"},
		"some are gone":    {last, "before", []string{"all"}, "c"},
		"perhaps too many": {full, "", []string{"all"}, full[maxPurges-1].ID},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			var did []string
			n.settings.Store(&Settings{Purge: func(what []byte) {
				if what == nil {
					what = []byte("all")
				}
				did = append(did, string(what))
			}})
			if done := n.applyPurgesSince(tt.last, tt.done); done != tt.doneAfter || !slices.Equal(did, tt.want) {
				t.Errorf("did %q, then %q; want %q, %q", did, done, tt.want, tt.doneAfter)
			}
		})
	}
}
