package openapi

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// What was added to routes by hand stays.
func TestMerge(t *testing.T) {
	found := read(t, "3.0.3", orders)
	mine := &resource.Route{
		Name: "mine", Namespace: "default", Paths: []string{"/v1/orders"}, Methods: []string{"GET"},
		Modules: []string{"audit"}, Service: "other",
		Use: json.RawMessage(
			`[{"ip":{"deny":"192.0.2.1"}},{"validate":{"query":{}},"when":"method('GET')"},{"module":"a<b"}]`,
		),
	}

	both := &resource.Route{
		Name: "put-orders-id", Namespace: "default", Paths: []string{"/v1/orders/{n}", "/x"}, Methods: []string{"PUT"},
	}
	other := &resource.Route{
		Name: "post-orders", Namespace: "default", Paths: []string{"/else"}, Methods: []string{"POST"},
	}

	fresh := string(found.Routes[0].Use)
	found.Merge([]*resource.Route{mine, both, other}, never)
	want := *mine
	want.Use = json.RawMessage(
		`[{"ip":{"deny":"192.0.2.1"}},` + strings.TrimSuffix(strings.TrimPrefix(fresh, "["), "}]") +
			`,"when":"method('GET')"},{"module":"a<b"}]`,
	)
	if len(found.Routes) != 2 || found.Routes[1].Name != "post-orders-2" {
		t.Fatalf("got %v", found.Routes)
	}
	if diff := cmp.Diff(&want, found.Routes[0]); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}

	if last := found.Warnings[len(found.Warnings)-1]; !strings.Contains(
		last.Problem, "the route put-orders-id also covers",
	) {
		t.Errorf("got %v", last)
	}
}

func TestMergeSteps(t *testing.T) {
	const key = `{key-auth: {key_header: X-Key}}`
	for _, tt := range []struct{ old, imported, want, warning string }{
		{
			`[{validate: {body: true, max_body: 5MB}}]`,
			`[{validate: {body: {}, max_body: 32MiB}}]`,
			`[{validate: {body: {}, max_body: 5MB}}]`,
			"",
		},
		{`[{cors: {}}, {validate: {body: true}}]`, "[" + key + "]", "[{cors: {}}, " + key + "]", ""},
		{"[" + key + "]", "null", "[" + key + "]", ""},
		{
			`[{key-auth: {key_header: X-Key, plans: a}}]`,
			"[" + key + "]",
			`[{key-auth: {key_header: X-Key, plans: a}}]`,
			"",
		},
		{`[{jwt: {}}]`, "[" + key + "]", `[{jwt: {}}]`, "keeps the authentication of its existing route"},
	} {
		route := func(use string) []*resource.Route {
			return []*resource.Route{{Name: "a", Paths: []string{"/a"}, Methods: []string{"GET"}, Use: jsonOf(t, use)}}
		}
		found := &Result{
			Routes:          route(tt.imported),
			openToEveryone:  map[*resource.Route]bool{},
			hasRequirements: map[*resource.Route]bool{},
		}
		found.Merge(route(tt.old), never)
		checkUse(t, tt.old, found, tt.want, tt.warning)
	}
}

func TestMergeKeepsHosts(t *testing.T) {
	found := read(t, "3.1.0", `paths: {/a: {get: {}}}`)
	limited := *found.Routes[0]
	limited.Hosts = []string{"a.test"}
	found.Merge([]*resource.Route{&limited}, never)
	if diff := cmp.Diff([]*resource.Route{&limited}, found.Routes); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// A renamed path parameter stays checked under the name that the route has, and a new path gets a warning.
func TestMergeChangedPaths(t *testing.T) {
	describe := func(path, name string) *Result {
		return read(
			t,
			"3.1.0",
			`paths: {"`+path+`/{`+name+`}": {get: {operationId: get, parameters: [{name: `+name+
				`, in: path, required: true, schema: {type: integer}}]}}}`,
		)
	}

	stored, renamed, moved := describe("/items", "id").Routes, describe(
		"/items", "item_id",
	), describe("/v2/items", "id")
	renamed.Merge(stored, never)
	if diff := cmp.Diff(stored, renamed.Routes); diff != "" || !strings.Contains(string(stored[0].Use), `"id"`) {
		t.Errorf("%s (-stored +merged):\n%s", stored[0].Use, diff)
	}

	moved.Merge(stored, never)
	if last := moved.Warnings[len(moved.Warnings)-1]; !strings.Contains(
		last.Problem, "gets the new route get-2, without the steps of get",
	) {
		t.Errorf("got %v", last)
	}
}
