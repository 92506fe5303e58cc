package adminext_test

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

func TestTransactionListsProblems(t *testing.T) {
	const (
		route      = `{"kind":"route","put":{"name":"r","paths":["/r"],"methods":["GET"],"service":"gone"}}`
		service    = `{"kind":"service","put":{"name":"s","urls":["http://a"]}}`
		badService = `{"kind":"service","put":{"name":"s"}}`
	)
	missing := adminapi.Problem{
		Resource: lint.Resource{Kind: "route", Namespace: "default", Name: "r"},
		Text:     "service not found: gone",
		Missing:  lint.Resource{Kind: "service", Namespace: "default", Name: "gone"},
	}
	invalid := adminapi.Problem{
		Resource: lint.Resource{Kind: "service", Namespace: "default", Name: "s"},
		Text:     "urls are required",
	}

	tests := map[string]struct {
		body string
		want []adminapi.Problem
	}{
		"one operation": {
			body: applyBody(route),
			want: []adminapi.Problem{{Text: missing.Text, Missing: missing.Missing}},
		},
		"rejected by the store": {
			body: applyBody(service, route),
			want: []adminapi.Problem{missing},
		},
		"also invalid": {
			body: applyBody(badService, route),
			want: []adminapi.Problem{invalid, missing},
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			response := newServer(t).send(t, "POST", applyPath, tt.body)

			var got struct{ Problems []adminapi.Problem }
			if err := json.Unmarshal([]byte(response.body), &got); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(tt.want, got.Problems); diff != "" {
				t.Errorf("problems (-want +got):\n%s", diff)
			}
		})
	}
}
