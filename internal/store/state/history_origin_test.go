package state

import (
	"strings"
	"testing"
)

// What a command says about its maker is part of it only if the history keeps the command.
func TestOriginIsKeptOnlyForHistory(t *testing.T) {
	doc := document(t, "people", "ada", `{}`, nil)
	tests := map[string]struct {
		source string
		ops    []Op
		want   bool
	}{
		"a route":                    {"", []Op{put(t, route("r", "s", nil, get, "/"))}, true},
		"a deletion":                 {"", []Op{del("service", "s")}, true},
		"a document of a module":     {"", []Op{doc}, false},
		"a document of a person":     {"command", []Op{doc}, true},
		"a document beside a module": {"", []Op{doc, del("module", "m")}, true},
		"a condition":                {"command", []Op{Require(key("service", "s"), Condition{})}, false},
		"what the store has itself":  {"command", []Op{{Key: restoredKey(), Data: []byte("{}")}}, false},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			if got := (Origin{Source: tt.source}).KeepsInHistory(tt.ops); got != tt.want {
				t.Errorf("got %t", got)
			}
		})
	}
}

func TestLongAuthorIsTruncated(t *testing.T) {
	cmd := Command{Time: testTime, Ops: []Op{del("service", "s")}}
	cmd.Origin = &Origin{Author: strings.Repeat("é", maxOrigin)}
	data, err := cmd.Encode()
	if err != nil {
		t.Fatal(err)
	}

	got, err := Decode(data)
	if err != nil {
		t.Fatal(err)
	}
	if want := strings.Repeat("é", maxOrigin/2); got.Origin.Author != want {
		t.Errorf("the decoded author is %q, want %q", got.Origin.Author, want)
	}
}
