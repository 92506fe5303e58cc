// Package gatewaytest has fixtures for the tests of internal/gateway and its subpackages. Importing it registers the
// policies login and address, which are guards, compress, rewrite and identify, which are not, the deny list blocklist,
// and opaque, which may reach an upstream.
package gatewaytest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

func init() {
	policyinfo.Register(policyinfo.Entry{
		Name: "identify",
		Traits: func(json.RawMessage) policyinfo.Traits {
			return policyinfo.Traits{Guard: policyinfo.NoGuard, IdentityHeaders: []string{"X-User"}}
		},
	})

	for name, traits := range map[string]policyinfo.Traits{
		"blocklist": {Guard: policyinfo.PartialGuard, NeverRewritesRequest: true},
		"opaque":    {MayReachUpstream: true},
		"check":     {Guard: policyinfo.NoGuard, NeverRewritesRequest: true},
		"copy":      {Guard: policyinfo.NoGuard, NeverRewritesRequest: true, NeverRejects: true, NeedsAdmission: true},
	} {
		policyinfo.Register(policyinfo.Entry{
			Name: name, Traits: func(json.RawMessage) policyinfo.Traits { return traits },
		})
	}

	for _, name := range []string{"login", "address", "compress", "rewrite"} {
		policyinfo.Register(policyinfo.Entry{
			Name: name,
			Traits: func(options json.RawMessage) policyinfo.Traits {
				if name == "compress" || name == "rewrite" || bytes.Contains(options, []byte("optional")) {
					return policyinfo.Traits{
						Guard:                policyinfo.NoGuard,
						IdentifiesClients:    name == "login",
						NeverRejects:         name != "login",
						NeverRewritesRequest: name != "rewrite",
						RewritesPath:         name == "rewrite",
					}
				}

				return policyinfo.Traits{
					Guard:                policyinfo.KnownGuard,
					AdmitsAsGuard:        true,
					IdentifiesClients:    name == "login",
					NeverRewritesRequest: true,
					Access:               policyinfo.Access{Allow: []string{"allow"}},
				}
			},
		})
	}
}

// ParseChanges reads changes between semicolons: "route ns/name GET,PUT /a,/b step…", "service s step…",
// "namespace n step…", "domain ns/name pattern…", "module m hook" and "-kind name". A step is a policy or JSON;
// ">s" sets the service, "+m" the entry module, "strip" stripPath, "deny" denyByDefault, "literal" literalPaths and
// "public" public; "@a,b" sets the hosts, "?c" the condition, and "=/x" the rewrite of a route.
func ParseChanges(text string) (changes []change.Change) {
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ';' }) {
		words := strings.Fields(line)
		kind, args := words[0], words[2:]
		ns, name, ok := strings.Cut(words[1], "/")
		if !ok {
			ns, name = "default", ns
		}

		route := &resource.Route{Name: name, Namespace: ns}
		if kind == "route" {
			route.Methods, route.Paths, args = strings.Split(args[0], ","), strings.Split(args[1], ","), args[2:]
		}
		var steps []string

		for _, arg := range args {
			switch {
			case arg[0] == '>':
				route.Service = arg[1:]
			case arg[0] == '+':
				route.Modules = []string{arg[1:]}
			case arg[0] == '@':
				route.Hosts = strings.Split(arg[1:], ",")
			case arg[0] == '?':
				route.When = arg[1:]
			case arg[0] == '=':
				route.Rewrite = arg[1:]
			case arg[0] == '{':
				steps = append(steps, arg)
			case arg == "strip":
				route.StripPath = true
			case arg == "public":
				route.Public = true
			case !slices.Contains([]string{"deny", "literal"}, arg):
				steps = append(steps, `{"`+arg+`":{}}`)
			}
		}

		route.Use = []byte("[" + strings.Join(steps, ",") + "]")
		var c change.Change
		switch kind {
		case "route":
			c.Object = route
		case "service":
			c.Object = &resource.Service{
				Name:         name,
				Namespace:    ns,
				URLs:         []string{"http://a"},
				Use:          route.Use,
				LiteralPaths: slices.Contains(args, "literal"),
			}

		case "namespace":
			c.Object = &resource.Namespace{
				Name:          name,
				Use:           route.Use,
				DenyByDefault: slices.Contains(args, "deny"),
			}

		case "domain":
			c = Domain(ns, name, 0, args...)
		case "module":
			c = Module(name, "export const "+args[0]+" = () => {} //"+line)
		default:
			c.Key = resource.MustKind(kind[1:]).Key(ns, name)
		}

		changes = append(changes, c)
	}

	return changes
}

// Domain returns the change that stores a domain.
func Domain(namespace, name string, priority int, patterns ...string) change.Change {
	return change.Change{
		Object: &resource.Domain{Name: name, Namespace: namespace, Priority: priority, Patterns: patterns},
	}
}

// InNamespaces makes namespaces with one route each.
func InNamespaces(names ...string) []change.Change {
	var changes []change.Change
	for _, name := range names {
		changes = append(changes,
			change.Change{Object: &resource.Namespace{Name: name}},
			change.Change{
				Object: &resource.Route{Name: "r", Namespace: name, Paths: []string{"/"}, Methods: []string{"GET"}},
			},
		)
	}
	return changes
}

// Apply makes changes that must succeed, and returns their index.
func Apply(tb testing.TB, w *change.Writer, changes ...change.Change) uint64 {
	tb.Helper()
	results, err := w.Apply(tb.Context(), changes...)
	if err != nil {
		tb.Fatal(err)
	}
	return results.Index
}

// Module returns the change that stores a JavaScript module in the default namespace.
func Module(name, code string) change.Change {
	return change.Change{
		Object: &resource.Module{Name: name, Namespace: "default", Type: "javascript", Payload: []byte(code)},
	}
}

// Request makes a request as a server would have it.
func Request(t testing.TB, method, target string) *http.Request {
	t.Helper()
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	r.Method = method
	u, err := url.ParseRequestURI(target)
	if err != nil {
		t.Fatal(err)
	}
	r.URL = u
	return r
}

// Store returns a store with the service s, the collection c, and the routes r0, r1 and so on in the default namespace.
func Store(tb testing.TB, routes int) *changetest.Store {
	tb.Helper()
	store := changetest.New(tb)
	changes := []change.Change{
		{Object: &resource.Service{Name: "s", Namespace: "default", URLs: []string{"http://a"}}},
		{Object: &resource.Collection{Name: "c", Namespace: "default"}},
	}
	for i := range routes {
		changes = append(changes, ParseChanges(fmt.Sprintf("route r%d GET /r%[1]d >s", i))...)
	}
	Apply(tb, &change.Writer{Trusted: true, Store: store}, changes...)
	return store
}

// Follow loads a store into a gateway, and follows its changes until the test ends. load is the gateway's Load.
func Follow[F interface{ Follow(context.Context) error }](
	tb testing.TB, load func(*state.DB) (F, error), store *changetest.Store,
) {
	tb.Helper()
	follower, err := load(store.DB())
	if err != nil {
		tb.Fatal(err)
	}

	var wg sync.WaitGroup
	wg.Go(func() {
		if err := follower.Follow(tb.Context()); err != nil {
			tb.Error(err)
		}
	})
	tb.Cleanup(wg.Wait)
}
