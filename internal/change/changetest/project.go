package changetest

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// RandomProject returns one version of the project shop, in dependency order. Names, paths and hashes come from small
// pools, so that two versions differ by renames, splits, moves and removals of every kind. The paths begin with /p.
func RandomProject(rnd *rand.Rand) (objs []resource.Object) {
	// randomNames returns up to two of the names n0, n1 and n2.
	randomNames := func() (names []string) {
		for _, n := range rnd.Perm(3)[:rnd.IntN(3)] {
			names = append(names, fmt.Sprint("n", n))
		}
		return names
	}

	add := func(kind, namespace, format string, args ...any) {
		obj, err := resource.Decode(resource.MustKind(kind), fmt.Appendf(nil, format, args...), resource.Strict)
		if err != nil {
			panic(err)
		}
		obj.SetKey(resource.MustKind(kind).Key(namespace, obj.Key().Name))
		objs = append(objs, resource.InProject(obj, "shop"))
	}

	for i, name := range randomNames() {
		add("token", "", `{"name":%q,"role":"read","hash":"%064d"}`, name, i+1)
	}
	for nsIndex, ns := range append(randomNames(), resource.DefaultNamespace) {
		if ns != resource.DefaultNamespace || rnd.IntN(2) == 0 {
			add("namespace", "", `{"name":%q,"preserveHost":%t}`, ns, rnd.IntN(2) == 0)
		}

		routeNumbers := rnd.Perm(3)
		pathNumbers := rnd.Perm(4)
		for i, name := range randomNames() {
			add("service", ns, `{"name":%q,"urls":["http://127.0.0.1:%d"]}`, name, 1+rnd.IntN(2))
			// The payload is "export function requestModifier(){}" in base64.
			add("module", ns, `{"name":%q,"payload":"ZXhwb3J0IGZ1bmN0aW9uIHJlcXVlc3RNb2RpZmllcigpe30="}`, name)
			add("route", ns, `{"name":"n%d","paths":["/p%d","/p%d"],"service":%q,"modules":[%[4]q]}`,
				routeNumbers[i], pathNumbers[2*i], pathNumbers[2*i+1], name)
		}

		for i, name := range randomNames() {
			add("consumer", ns, `{"name":%q}`, name)
			add("key", ns, `{"name":"n%d","consumer":%q,"hash":"%064d"}`, routeNumbers[i], name, i+1)
			add("domain", ns, `{"name":%q,"patterns":["h%d-%d.test"]}`, name, nsIndex, i)
		}

		for _, name := range randomNames() {
			add("collection", ns, `{"name":%q}`, name)
			add("document", ns, `{"id":"d%d","collection":%q,"data":%d}`, rnd.IntN(2), name, rnd.IntN(2))
			add("secret", ns, `{"name":%q,"data":"the value"}`, name)
		}
	}

	order := func(obj resource.Object) int { return slices.Index(resource.KindNames(), obj.Key().Kind) }
	slices.SortStableFunc(objs, func(a, b resource.Object) int { return order(a) - order(b) })
	return objs
}

// ProjectFile returns a resource file of the project shop.
func ProjectFile(tb testing.TB, objs []resource.Object) string {
	tb.Helper()
	file := []byte("project: shop\n")
	for _, obj := range objs {
		data, err := resource.EncodeRequest(obj)
		if err != nil {
			tb.Fatal(err)
		}
		file = fmt.Appendf(
			file,
			"---\n%s: [{\"literal\":true,%s]\n",
			resource.MustKind(obj.Key().Kind).Plural,
			data[1:], // the object's members, without the opening brace
		)
	}
	return string(file)
}

// Outsiders returns resources that applying a [RandomProject] must leave alone.
func Outsiders() []resource.Object {
	return []resource.Object{
		resource.InProject(&resource.Consumer{Name: "of-billing", Namespace: "default"}, "billing"),
		resource.InProject(&resource.Consumer{Name: "of-staging", Namespace: "default"}, "staging/shop"),
		&resource.Consumer{Name: "customer", Namespace: "default"},
		&resource.APIKey{Name: "issued", Namespace: "default", Consumer: "customer", Hash: fmt.Sprintf("%064d", 99)},
	}
}

// baselineMember matches the [resource.Baseline] that the store adds to a document from files.
var baselineMember = regexp.MustCompile(`,"baseline":\{[^}]*\}`)

// Contents returns all resources with their projects, but without versions and the values of secrets.
func Contents(tb testing.TB, db *state.DB) map[resource.Key]string {
	tb.Helper()
	all := map[resource.Key]string{}
	err := db.View(func(r *state.Reader) error {
		for _, kind := range resource.AllKinds {
			for rec, err := range r.List(kind.Name, "") {
				if err != nil {
					return err
				}
				all[rec.Key] = baselineMember.ReplaceAllString(string(rec.Data), "")
				if kind.Name == "secret" {
					all[rec.Key] = resource.ProjectOf(rec.Data)
				}
			}
		}
		return nil
	})
	if err != nil {
		tb.Fatal(err)
	}
	return all
}

// ContentsOf returns the [Contents] that a new store has with the given resources and the [Outsiders].
func ContentsOf(tb testing.TB, objs []resource.Object) map[resource.Key]string {
	tb.Helper()
	all := map[resource.Key]string{}
	for _, obj := range slices.Concat([]resource.Object{resource.InitialNamespace()}, Outsiders(), objs) {
		if err := obj.Validate(); err != nil {
			tb.Fatal(err)
		}

		data, err := resource.Encode(obj)
		if err != nil {
			tb.Fatal(err)
		}
		all[obj.Key()] = string(data)
		if obj.Key().Kind == "secret" {
			all[obj.Key()] = obj.Metadata().Project
		}
	}
	return all
}
