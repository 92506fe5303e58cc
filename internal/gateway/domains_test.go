package gateway

import (
	"errors"
	"fmt"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
)

// The patterns and priorities of domains decide which namespace serves a host.
func TestHostSelectsNamespace(t *testing.T) {
	remove := func(kind, name string) change.Change {
		return change.Change{Key: resource.MustKind(kind).Key(resource.DefaultNamespace, name)}
	}
	allow := func(texts ...string) (patterns []resource.HostPattern) {
		for _, text := range texts {
			p, err := resource.ParseHostPattern(text)
			if err != nil {
				t.Fatal(err)
			}
			patterns = append(patterns, p)
		}
		return patterns
	}

	tests := map[string]struct {
		changes []change.Change
		options Options
		host    string
		want    string // namespace, or status
	}{
		"nothing but default": {host: "a.com", want: "default"},
		"no domains": {
			changes: gatewaytest.InNamespaces("n1", "n2"), host: "a.com", want: "default",
		},
		"no domains, default off": {
			changes: gatewaytest.InNamespaces("n1"),
			options: Options{NoDefaultNamespace: true},
			host:    "a.com",
			want:    "404",
		},
		"one namespace, default off": {options: Options{NoDefaultNamespace: true}, host: "a.com", want: "default"},
		"one namespace, not default": {
			changes: append(gatewaytest.InNamespaces("n1"), remove("route", "r"), remove("namespace", "default")),
			host:    "a.com",
			want:    "n1",
		},
		"one namespace with a domain": {
			changes: append(
				gatewaytest.InNamespaces("n1"), gatewaytest.Domain("n1", "d", 0, "a.com"), remove("route", "r"),
				remove("namespace", "default"),
			),
			host: "b.com",
			want: "404",
		},
		"two namespaces, none default": {
			changes: append(gatewaytest.InNamespaces("n1", "n2"), remove("route", "r"), remove("namespace", "default")),
			host:    "a.com",
			want:    "404",
		},
		"a domain": {
			changes: append(gatewaytest.InNamespaces("n1"), gatewaytest.Domain("n1", "d", 0, "*.a.com")),
			host:    "X.A.com.:80",
			want:    "n1",
		},
		"another host": {
			changes: append(gatewaytest.InNamespaces("n1"), gatewaytest.Domain("n1", "d", 0, "*.a.com")),
			host:    "a.com",
			want:    "default",
		},
		"another host, default off": {
			changes: append(gatewaytest.InNamespaces("n1"), gatewaytest.Domain("n1", "d", 0, "*.a.com")),
			options: Options{NoDefaultNamespace: true},
			host:    "a.com",
			want:    "404",
		},
		"default has a domain": {
			changes: []change.Change{gatewaytest.Domain("default", "d", 0, "a.com")}, host: "b.com", want: "404",
		},
		"default by its domain, default off": {
			changes: []change.Change{gatewaytest.Domain("default", "d", 0, "a.com")},
			options: Options{NoDefaultNamespace: true},
			host:    "a.com",
			want:    "default",
		},
		"the higher priority": {
			changes: append(
				gatewaytest.InNamespaces("n1", "n2"),
				gatewaytest.Domain("n1", "z", 1, "*"),
				gatewaytest.Domain("n2", "a", 2, "*.com"),
			),
			host: "a.com",
			want: "n2",
		},
		"the lower one for others": {
			changes: append(
				gatewaytest.InNamespaces("n1", "n2"),
				gatewaytest.Domain("n1", "z", 1, "*"),
				gatewaytest.Domain("n2", "a", 2, "*.com"),
			),
			host: "a.org",
			want: "n1",
		},
		"below zero": {
			changes: append(
				gatewaytest.InNamespaces("n1", "n2"),
				gatewaytest.Domain("n1", "z", -1, "a.com"),
				gatewaytest.Domain("n2", "a", 0, "*"),
			),
			host: "a.com",
			want: "n2",
		},
		"exact is not better": {
			changes: append(
				gatewaytest.InNamespaces("n1", "n2"),
				gatewaytest.Domain("n1", "a", 0, "a.com"),
				gatewaytest.Domain("n2", "b", 0, "*"),
			),
			host: "a.com",
			want: "n2",
		},
		"a tie by name": {
			changes: append(
				gatewaytest.InNamespaces("n1", "n2"),
				gatewaytest.Domain("n1", "zzz", 5, "a.com"),
				gatewaytest.Domain("n2", "aaa", 5, "a.com"),
			),
			host: "a.com",
			want: "n1",
		},
		"a tie of names": {
			changes: append(
				gatewaytest.InNamespaces("n1", "n2"),
				gatewaytest.Domain("n1", "d", 5, "a.com"),
				gatewaytest.Domain("n2", "d", 5, "a.com"),
			),
			host: "a.com",
			want: "n2",
		},
		"a namespace without routes": {
			changes: []change.Change{{Object: &resource.Namespace{Name: "n1"}}, gatewaytest.Domain("n1", "d", 0, "*")},
			host:    "a.com",
			want:    "404",
		},
		"allowed": {
			options: Options{AllowedDomains: allow("*.a.com", "b.com")}, host: "x.a.com", want: "default",
		},
		"allowed in upper case": {
			options: Options{AllowedDomains: allow("*.a.com", "B.com")}, host: "b.COM:80", want: "default",
		},
		"not allowed": {
			options: Options{AllowedDomains: allow("*.a.com")}, host: "a.com", want: "403",
		},
		"not allowed to a domain": {
			changes: append(gatewaytest.InNamespaces("n1"), gatewaytest.Domain("n1", "d", 0, "b.com")),
			options: Options{AllowedDomains: allow("*.a.com")},
			host:    "b.com",
			want:    "403",
		},
		"neither allowed nor there": {
			changes: append(gatewaytest.InNamespaces("n1"), gatewaytest.Domain("n1", "d", 0, "b.com")),
			options: Options{AllowedDomains: allow("b.com"), NoDefaultNamespace: true},
			host:    "a.com",
			want:    "404",
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			g, w := newFollowingGateway(t, 0)
			gatewaytest.Apply(t, w, gatewaytest.InNamespaces("default")...)
			gatewaytest.Apply(
				t, w, change.Change{Key: resource.MustKind("collection").Key("default", "c")}, remove("service", "s"),
			)
			if tt.changes != nil {
				gatewaytest.Apply(t, w, tt.changes...)
			}

			g.Configure(tt.options)
			r := gatewaytest.Request(t, "GET", "/")
			r.Host = tt.host
			if got := namespaceOrStatus(g.MatchIn(g.Table(), "", r)); got != tt.want {
				t.Errorf("%s goes to %s, want %s", tt.host, got, tt.want)
			}
		})
	}
}

// namespaceOrStatus is the namespace of a match, or the status of the error.
func namespaceOrStatus(m Match, err error) string {
	if se, ok := errors.AsType[*httpmsg.StatusError](err); ok {
		return fmt.Sprint(se.Status)
	}
	return m.Route.namespace.Name
}

// A fixed namespace asks neither for domains nor whether the host is allowed.
func TestFixedNamespace(t *testing.T) {
	g, w := newFollowingGateway(t, 0)
	gatewaytest.Apply(t, w, gatewaytest.InNamespaces("default", "n1")...)
	gatewaytest.Apply(t, w, gatewaytest.Domain("n1", "d", 0, "*"))
	g.Configure(Options{
		NoDefaultNamespace: true, AllowedDomains: []resource.HostPattern{{Form: resource.HostExact, Text: "a.com"}},
	})

	r := gatewaytest.Request(t, "GET", "/")
	for namespace, want := range map[string]string{"default": "default", "n1": "n1", "n2": "404"} {
		if got := namespaceOrStatus(g.MatchIn(g.Table(), namespace, r)); got != want {
			t.Errorf("namespace %s: %s, want %s", namespace, got, want)
		}
	}
}

// A domain moves hosts and compiles nothing.
func TestDomainsDoNotCompile(t *testing.T) {
	g, w := newFollowingGateway(t, 1)
	before := g.Table().Namespaces["default"]
	gatewaytest.Apply(t, w, gatewaytest.InNamespaces("n1")...)
	gatewaytest.Apply(t, w, gatewaytest.Domain("n1", "d", 0, "a.com"))
	r := gatewaytest.Request(t, "GET", "/")
	r.Host = "a.com"
	if got := namespaceOrStatus(g.MatchIn(g.Table(), "", r)); got != "n1" {
		t.Errorf("a new domain leads to %s", got)
	}

	gatewaytest.Apply(t, w, gatewaytest.Domain("n1", "d", 0, "b.com"))
	if got := namespaceOrStatus(g.MatchIn(g.Table(), "", r)); got != "404" {
		t.Errorf("a domain that has lost its host leads to %s", got)
	}
	if _, err := w.Delete(t.Context(), resource.MustKind("domain").Key("n1", "d"), state.Condition{}); err != nil {
		t.Fatal(err)
	}
	if len(g.Table().Domains.Ranked) != 0 {
		t.Error("the domain is still there")
	}
	if g.Table().Namespaces["default"] != before {
		t.Error("the namespace default was compiled again")
	}
}

// BenchmarkMatch is the whole match of a request, host and route, among many domains and few.
func BenchmarkMatch(b *testing.B) {
	for _, n := range []int{1, 10_000} {
		b.Run(fmt.Sprintf("%d domains", n), func(b *testing.B) {
			g, w := newFollowingGateway(b, 1)
			gatewaytest.Apply(b, w, manyDomains(n)...)
			r := gatewaytest.Request(b, "GET", "/r0")
			r.Host = fmt.Sprintf("www.tenant%d.example.com:8080", n-1)
			b.ReportAllocs()
			for b.Loop() {
				if _, err := g.MatchIn(g.Table(), "", r); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkPutDomain changes one domain of many, and of few, until it is live.
func BenchmarkPutDomain(b *testing.B) {
	for _, n := range []int{1, 10_000} {
		b.Run(fmt.Sprintf("%d domains", n), func(b *testing.B) {
			_, w := newFollowingGateway(b, 1)
			gatewaytest.Apply(b, w, manyDomains(n)...)
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				gatewaytest.Apply(b, w, gatewaytest.Domain("default", "d0", i, "tenant0.example.com"))
			}
		})
	}
}

func manyDomains(n int) []change.Change {
	changes := make([]change.Change, n)
	for i := range changes {
		changes[i] = gatewaytest.Domain(
			"default", fmt.Sprintf("d%d", i), i%10, fmt.Sprintf("tenant%d.example.com", i),
			fmt.Sprintf("*.tenant%d.example.com", i),
		)
	}
	return changes
}
