package router

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
)

// Routes that earlier versions let claim the same are told, and one has it whatever the order.
func TestClashesAreReportedAndHaveOneWinner(t *testing.T) {
	get := []string{"GET"}
	for range 20 { // maps have another order each time
		n := testRouter(
			t,
			&resource.Route{Name: "a", Paths: []string{"/%C3%BCber/{id}", "/%70"}, Methods: get},
			&resource.Route{Name: "b", Paths: []string{"/über/{name}", "/other"}, Methods: get},
			&resource.Route{Name: "c", Paths: []string{"/%c3%bcber/{x}", "/p"}, Methods: get},
		)

		for target, want := range map[string]string{"/%C3%BCber/1": "b", "/p": "c", "/other": "b"} {
			m, err := n.Match(gatewaytest.Request(t, "GET", target), nil)
			if err != nil || m.Route.Resource.Name != want {
				t.Fatalf("%s: %v, want %s", target, err, want)
			}
		}

		if diff := cmp.Diff([]string{"GET /p: a, c", "GET /über/{}: a, b, c"}, n.Clashes); diff != "" {
			t.Fatalf("clashes (-want +got):\n%s", diff)
		}
	}
}

func TestMatchMethods(t *testing.T) {
	n := testRouter(
		t,
		&resource.Route{Name: "star", Paths: []string{"/x", "/y/*"}, Methods: []string{"*"}},
		&resource.Route{
			Name: "dav", Paths: []string{"/x", "/y/{id}", "/z", "/z/{id}"}, Methods: []string{"propfind", "PURGE"},
		},
		&resource.Route{Name: "get", Paths: []string{"/z/{name}"}, Methods: []string{"GET"}},
	)

	for request, want := range map[string]string{
		"PROPFIND /x": "dav", "GET /x": "star", "MKCOL /x": "star", "QUERY /x": "star", "CONNECT /x": "star",
		"PURGE /y/1": "dav", "PURGE /y/1/2": "star", "propfind /y/1": "star",
		"PURGE /z": "dav", "GET /z": "PROPFIND, PURGE", "MKCOL /z/1": "GET, HEAD, PROPFIND, PURGE", "HEAD /z/1": "get",
	} {
		method, path, _ := strings.Cut(request, " ")
		m, err := n.Match(gatewaytest.Request(t, method, path), nil)
		var got string
		if se, ok := errors.AsType[*httpmsg.StatusError](err); ok {
			got = strings.Join(se.Allow, ", ")
		} else {
			got = m.Route.Resource.Name
		}
		if got != want {
			t.Errorf("%s: %s, want %s", request, got, want)
		}
	}
}
