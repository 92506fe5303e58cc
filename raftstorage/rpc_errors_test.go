package raftstorage

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// The leader rejects a change, but the node that has forwarded it responds to the client.
func TestProblemsSurviveRPC(t *testing.T) {
	want := []resource.Problem{
		{
			Resource: resource.Key{Kind: "route", Namespace: "shop", Name: "r"},
			Text:     "service not found: s",
			Missing:  resource.Key{Kind: "service", Namespace: "shop", Name: "s"},
		},
		{Text: "and 2 more"},
	}
	rejection := &resource.Error{Code: resource.ValidationFailed, Message: resource.JoinProblems(want), Problems: want}

	data, err := json.Marshal(toWire(rejection))
	if err != nil {
		t.Fatal(err)
	}
	var received wireError
	if err := json.Unmarshal(data, &received); err != nil {
		t.Fatal(err)
	}

	if got := resource.ProblemsOf(received.toError()); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
