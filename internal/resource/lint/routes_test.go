package lint

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/when"
)

func TestWarnsOfJoinedEntries(t *testing.T) {
	for path, want := range map[string]int{
		"/people, /people/{id}": 1, "/a,/b": 1, "/a /b": 1, "/a; /b": 1, "/{id},/b": 1,
		"/a,b": 0, "/{x},{y}/b": 0, "/a b/c": 0, "/{id:[0-9]{1,}}/b": 0,
	} {
		if got := RouteFindings(&resource.Route{Service: "s", Paths: []string{path}}, when.Reads); len(got) != want {
			t.Errorf("the path %q gets the warnings %q, want %d", path, got, want)
		}
	}

	for url, want := range map[string]int{
		"http://a,http://b": 1, "http://a/v1, https://b/v1": 1, "http://a/x,y": 0, "http://a/?to=http://b": 0,
	} {
		if got := ServiceFindings(&resource.Service{URLs: []string{url}}); len(got) != want {
			t.Errorf("the URL %q gets the warnings %q, want %d", url, got, want)
		}
	}
}

// A guard on such a route protects less than its author expects.
func TestWarnsOfForeignSyntax(t *testing.T) {
	check := func(r resource.Route, want int) {
		t.Helper()
		r.Service = "s"
		if got := RouteFindings(&r, when.Reads); len(got) != want {
			t.Errorf(
				"route %v %v with rewrite %q gets the warnings %q, want %d",
				r.Methods,
				r.Paths,
				r.Rewrite,
				got,
				want,
			)
		}
	}

	for _, end := range []string{
		"{proxy+}", "{p...}", "{*p}", "{**p}", "{*}", "{p=**}", "{p?}", "{p:.*}", "{p:path}", "{id:int}/b",
		".*", "(.+)", "[0-9]+", `\d+`, "(b|c)/*", "b$", "<id>", "<int:id>", "[id]", "[...p]",
	} {
		check(resource.Route{Paths: []string{"/a/" + end}}, 1)
	}

	for _, end := range []string{
		"{p:.+}.pdf", "{id:[0-9]+}", "{t:(b|c)}", "$metadata", "Items({id})", "c++", ".well-known/*", "shop.v1.*",
	} {
		check(resource.Route{Paths: []string{"/a/" + end}}, 0)
	}

	for url, want := range map[string]int{
		"http://a/u/{id}": 1, "http://a/*": 1, "http://a/{proxy+}": 1, "http://a/:id": 1, "http://a/?q={id}": 0,
	} {
		s := resource.Service{Name: "s", Namespace: "n", URLs: []string{url}}
		if err := s.Validate(); err != nil {
			t.Errorf("Validate with the URL %q = %v, want no error", url, err)
			continue
		}
		if got := ServiceFindings(&s); len(got) != want {
			t.Errorf("the URL %q gets the warnings %q, want %d", url, got, want)
		}
	}

	for _, method := range []string{"ANY", "ALL", "GET|POST"} {
		check(resource.Route{Methods: []string{method}}, 1)
	}
	for rewrite, want := range map[string]int{
		"/$1": 1, "/${id}": 1, "/:id": 1, "/:splat": 1, "/{id}/$2": 1,
		"/$batch": 0, "/{id}:cancel": 0, "/v1/:batch": 0, "/$5/{id}/{*}": 0, "/$100": 0, "/%241": 0,
	} {
		check(resource.Route{Paths: []string{"/a/{id}/*"}, Rewrite: rewrite}, want)
	}
}

func TestWarnsOfIneffectiveProxyOptions(t *testing.T) {
	for proxy, want := range map[string]int{
		`{"load_balancing": {"selection_policy": {"fallback": {"weights": [1]}}}}`:                     1,
		`{"load_balancing": {"selection_policy": {"fallback": {"weights": [1, 2]}}}}`:                  0,
		`{"health_checks": {"passive": {"unhealthy_request_count": 1, "max_fails": 2}}}`:               1,
		`{"load_balancing": {"selection_policy": {"policy": "header", "field": "tenant_id"}}}`:         1,
		`{"load_balancing": {"selection_policy": {"fallback": {"policy": "header", "field": "a.b"}}}}`: 1,
		`{"load_balancing": {"selection_policy": {"policy": "header", "field": "Tenant-Id"}}}`:         0,
		`{"headers": {"request": {"set": {"X-Tenant": ["{http.request.header.tenant_id}"]}}}}`:         1,
		`{"health_checks": {"passive": {"unhealthy_request_count": 1}}}`:                               0,
		`{"health_checks": {"passive": {"fail_duration": "1s", "max_fails": 2}}}`:                      0,
	} {
		if got := ServiceFindings(&resource.Service{
			URLs: []string{"http://a", "http://b"}, Proxy: []byte(proxy),
		}); len(got) != want {
			t.Errorf("the proxy options %s get the warnings %q, want %d", proxy, got, want)
		}
	}
}

func TestParameterFindings(t *testing.T) {
	r := &resource.Route{
		Name: "r", Namespace: "shop", Paths: []string{"/{id}/{file}"},
		Use: []byte(`[{"caddy":"header X {path.id}{path.file}{path.dir}","when":"{path.uid} == ''"}]`),
	}

	route := Resource{"route", "shop", "r"}
	want := Findings{
		{
			Rule: "missing-parameter", Resource: route, Field: "use[0].when",
			Message: "route r: use[0] ignores {path.uid} in when, because path /{id}/{file} has no parameter {uid}",
		},
		{
			Rule: "shadowed-parameter", Resource: route, Field: "use[0].caddy",
			Message: "route r: use[0].caddy gets Caddy's {file} for {path.file}, not the parameter: " +
				"rename the parameter",
		},
	}

	if diff := cmp.Diff(want, RouteFindings(r, when.Reads)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
