package resource

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// testRoute decodes a route from some of its fields.
func testRoute(t *testing.T, fields string) *Route {
	t.Helper()
	obj, err := Decode(MustKind("route"), []byte(`{"name":"r","namespace":"n","service":"s",`+fields+`}`), Strict)
	if err != nil {
		t.Fatal(err)
	}
	return obj.(*Route)
}

func TestRouteFields(t *testing.T) {
	const forms = "must be a name such as example.com or a wildcard such as *.example.com"
	var many []string
	for i := range MaxHostPathPairs/2 + 1 {
		many = append(many, fmt.Sprintf(`"h%d"`, i))
	}

	for fields, want := range map[string]string{
		`"paths":["/"],"hosts":["A.test.","*.a.test","bücher.test","[::1]","10.0.0.1"]`: "",
		`"paths":["/{a}/{b:[0-9]{2}}/*"],"rewrite":"/ü %2F/{b}{a}/{*}"`:                 "",
		`"paths":["/{id}"],"when":"{path.id} == {path.file}"`:                           "",

		`"paths":["/"],"methods":[]`: "route must have at least one method",
		`"paths":["/"],"hosts":["*"]`: "hosts[0] " + forms +
			"; omit hosts to match all",
		`"paths":["/"],"hosts":["api.*"]`:            "hosts[0] " + forms,
		`"paths":["/"],"hosts":["*a.test"]`:          "hosts[0] " + forms,
		`"paths":["/"],"hosts":[".a.test"]`:          "hosts[0] " + forms,
		`"paths":["/"],"hosts":["https://a.test"]`:   "hosts[0] " + forms,
		`"paths":["/"],"hosts":[""]`:                 "hosts[0] " + forms,
		`"paths":["/"],"hosts":["*.a.test:80"]`:      "hosts[0] must not have a port, because hosts are compared without it",
		`"paths":["/"],"hosts":["a.test:80"]`:        "hosts[0] must not have a port, because hosts are compared without it",
		`"paths":["/"],"hosts":["a.test","A.test."]`: "hosts[1] is the same host as a.test",
		`"paths":["/","/a"],"hosts":[` + strings.Join(
			many, ",",
		) + `]`: "hosts must not make more than 2048 combinations with paths; split the route",
		`"paths":["/"],"when":" "`:                          "when must be an expression, such as header({'X-Beta': '1'})",
		`"paths":["/{id}","/a"],"when":"{path.id} == 'a'"`:  "when must not use {path.id}, because path /a has no parameter {id}",
		`"paths":["/*"],"rewrite":"/{*}","stripPath":true`:  "rewrite cannot be combined with stripPath; /{*} keeps only what the wildcard matched",
		`"paths":["/{id}/*","/{id}"],"rewrite":"/{id}/{*}"`: "rewrite must not use {*}, which path /{id} does not have",
		`"paths":["/"],"rewrite":"a"`:                       "rewrite must begin with a slash",
		`"paths":["/"],"rewrite":"/a/%2e./b"`:               "rewrite must not have dot segments",
		`"paths":["/"],"rewrite":"/100%"`:                   "rewrite must write a percent sign as %25",
		`"paths":["/*"],"rewrite":"/a/*"`:                   "rewrite must write a parameter as {name} and the wildcard as {*}",
		`"paths":["/{a}"],"rewrite":"/{a"`:                  "rewrite must write a parameter as {name} and the wildcard as {*}",
		`"paths":["/"],"rewrite":"/a?b"`:                    "rewrite must be a path without a query or fragment; the client's query is kept, and the URL of the service can add to it",
	} {
		got := ""
		if err := testRoute(t, fields).Validate(); err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%.80s: got %q, want %q", fields, got, want)
		}
	}

	if err := (&Namespace{Name: "n", Errors: "xml"}).Validate(); err == nil {
		t.Error("errors: xml is accepted")
	}
}

func TestRouteConflicts(t *testing.T) {
	for _, tt := range []struct {
		a, b     string
		conflict bool
	}{
		{`"hosts":["a.test","b.test"]`, `"hosts":["B.test."],"methods":["GET"]`, true},
		{`"hosts":["a.test"]`, `"hosts":["*.a.test"]`, false},
		{`"hosts":["a.test"]`, `"methods":["*"]`, false},
		{`"when":"a"`, `"when":"a"`, true},
		{`"when":"a"`, `"when":"b"`, false},
		{`"when":"a"`, `"methods":["*"]`, false},
		{`"when":"a","hosts":["a.test"]`, `"when":"a"`, false},
	} {
		theirs := testRoute(t, `"paths":["/"],`+tt.b).Claims()
		got := slices.ContainsFunc(testRoute(t, `"paths":["/"],`+tt.a).Claims(), func(c Claim) bool {
			return slices.ContainsFunc(theirs, func(other Claim) bool { return c.Token == other.Token })
		})
		if got != tt.conflict {
			t.Errorf("%s and %s: conflict is %t", tt.a, tt.b, got)
		}
	}
}
