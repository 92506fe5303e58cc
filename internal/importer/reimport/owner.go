// Package reimport records which import made a resource, and decides what becomes of leftovers: the resources of an
// import that its files no longer have.
package reimport

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Kinds are the kinds that imports make. A resource uses only those of later kinds.
var Kinds = []string{"route", "service", "module", "secret", "key", "consumer"}

// The formats of imports.
const (
	Kong    = "kong"
	OpenAPI = "openapi"
)

const tagPrefix = "import:"

var notInNames = regexp.MustCompile(`[^\w./-]+`)

// Import is one import into a namespace.
type Import struct {
	format, name string
	stored       []resource.Object
	byKey        map[resource.Key]resource.Object
	owned        map[resource.Key]bool
}

// New finds the stored resources of an import, which are valid and in the order of [Kinds]. They are those with the same
// source, and those of each import with which it shares a route, so that files can be moved and combined.
func New(format, source string, stored, imported []resource.Object) *Import {
	source = notInNames.ReplaceAllString(source, "-")
	im := &Import{format: format, name: format + ":" + source[max(len(source)-100, 0):], stored: stored, byKey: index(stored), owned: map[resource.Key]bool{}}
	names, claimed, routed := map[string]bool{im.name: true}, claims(imported), map[string]bool{}
	byKey := index(imported)
	for _, obj := range stored {
		owner, shared := ownerOf(obj), false
		switch old := obj.(type) {
		case *resource.Route:
			same := func(r *resource.Route) bool { return r != nil && r.Service == old.Service }
			named, _ := byKey[old.Key()].(*resource.Route)
			routed[owner], shared = true, same(named) || same(claimed[old.Claims()[0].Token])
		case *resource.Consumer:
			shared = len(claimed) == 0 && !routed[owner] && byKey[old.Key()] != nil
		}
		if shared && strings.HasPrefix(owner, format+":") {
			im.name, names[owner] = owner, true
		}
	}
	for _, obj := range stored {
		im.owned[obj.Key()] = names[ownerOf(obj)]
	}
	return im
}

// Owns reports whether the import has made a stored resource.
func (im *Import) Owns(key resource.Key) bool { return im.owned[key] }

// Disown makes the import treat a resource like one that it has not made.
func (im *Import) Disown(key resource.Key) { delete(im.owned, key) }

// Stored returns a stored resource, or nil.
func (im *Import) Stored(key resource.Key) resource.Object { return im.byKey[key] }

// Others names the other imports of the same format in the namespace.
func (im *Import) Others() (sources []string) {
	for _, obj := range im.stored {
		if source, ok := strings.CutPrefix(ownerOf(obj), im.format+":"); ok && !im.owned[obj.Key()] {
			sources = append(sources, source)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(sources)))
}

var (
	numbered = regexp.MustCompile(`-\d+$`)
	// kongStep matches steps that the conversion of a Kong file writes.
	kongStep = regexp.MustCompile(`"caddy":"(request_header X-Forwarded-Prefix /|request_header -X-Consumer-\*|error \\"not converted from )`)
)

// Adopt adds the resources of an import by a release that did not mark them. history returns the namespace's
// transactions from commands other than apply.
func (im *Import) Adopt(imported []resource.Object, history func() ([]resource.Transaction, error)) error {
	named, services := map[resource.Key]bool{}, map[string]bool{} // the unmarked resources that the files have
	for _, obj := range imported {
		if old := im.byKey[obj.Key()]; old != nil && ownerOf(old) == "" {
			named[obj.Key()] = true
		}
		if route, ok := obj.(*resource.Route); ok {
			services[route.Service] = true
		}
	}
	if len(named) == 0 {
		return nil
	}
	transactions, err := history()
	created, versions := im.createdWith(named, transactions)
	for _, obj := range im.stored {
		key := obj.Key()
		made := created[key] || versions[obj.Metadata().Version]
		first := resource.Key{Kind: key.Kind, Namespace: key.Namespace, Name: numbered.ReplaceAllString(key.Name, "")}
		switch old := obj.(type) {
		case *resource.Route:
			if im.format == OpenAPI {
				made = (made || named[key]) && services[old.Service]
			} else if named[resource.Key{Kind: "service", Namespace: key.Namespace, Name: old.Service}] {
				made = made || named[first] || kongStep.Match(old.Use)
			}
		case *resource.APIKey:
			first.Kind = "consumer"
			made = im.format == Kong && (made || first.Name == old.Consumer && named[first])
		default:
			made = made && (im.format == Kong || named[key])
		}
		im.owned[key] = im.owned[key] || made && ownerOf(obj) == ""
	}
	return err
}

// createdWith returns what the imports of some routes and services have created, and the indexes of the transactions
// whose list is incomplete. Only an import changes several resources in one command.
func (im *Import) createdWith(named map[resource.Key]bool, transactions []resource.Transaction) (created map[resource.Key]bool, versions map[uint64]bool) {
	created, versions = map[resource.Key]bool{}, map[uint64]bool{}
	keyOf := func(c resource.Revision) resource.Key {
		return resource.Key{Kind: c.Kind, Namespace: c.Key["namespace"], Name: c.Key["name"]}
	}
	telling := func(key resource.Key) bool {
		return named[key] && (key.Kind == "route" || key.Kind == "service" && im.format == Kong)
	}
	latest := map[uint64]bool{}
	for key := range named {
		if telling(key) {
			latest[im.byKey[key].Metadata().Version] = true
		}
	}
	for _, t := range transactions {
		if len(t.Changes) < 2 || t.Reverts != 0 || t.Canary != nil ||
			!latest[t.Index] && !slices.ContainsFunc(t.Changes, func(c resource.Revision) bool { return telling(keyOf(c)) }) {
			continue
		}
		versions[t.Index] = t.More > 0
		for _, c := range t.Changes {
			created[keyOf(c)] = created[keyOf(c)] || c.Action == adminapi.Created
		}
	}
	return created, versions
}

// tagsOf returns the tags that hold the mark. A consumer has it in its data, because its tags grant access.
func tagsOf(obj resource.Object) *[]string {
	switch obj := obj.(type) {
	case *resource.Route:
		return &obj.Tags
	case *resource.Service:
		return &obj.Tags
	case *resource.Module:
		return &obj.Tags
	case *resource.Secret:
		return &obj.Tags
	case *resource.APIKey:
		return &obj.Tags
	}
	return new([]string)
}

// ownerOf returns the name of the import that has marked a resource, or "".
func ownerOf(obj resource.Object) string {
	var data struct{ Import string }
	if consumer, ok := obj.(*resource.Consumer); ok {
		_ = json.Unmarshal(consumer.Data, &data) // other data has no mark
	}
	for _, tag := range *tagsOf(obj) {
		if name, ok := strings.CutPrefix(tag, tagPrefix); ok {
			return name
		}
	}
	return data.Import
}

// Mark records that the import has made a resource.
func (im *Import) Mark(obj resource.Object) {
	data := map[string]json.RawMessage{}
	if consumer, ok := obj.(*resource.Consumer); ok && (consumer.Data == nil || json.Unmarshal(consumer.Data, &data) == nil && data != nil) {
		data["import"] = json.RawMessage(`"` + im.name + `"`)
		consumer.Data, _ = resource.PlainJSON(data) // it comes from JSON
	}
	if tags := tagsOf(obj); ownerOf(obj) != im.name {
		*tags = append(slices.DeleteFunc(slices.Clone(*tags), func(tag string) bool { return strings.HasPrefix(tag, tagPrefix) }), tagPrefix+im.name)
	}
}

func index(objs []resource.Object) map[resource.Key]resource.Object {
	byKey := make(map[resource.Key]resource.Object, len(objs))
	for _, obj := range objs {
		byKey[obj.Key()] = obj
	}
	return byKey
}

// All returns the resources of one type.
func All[T resource.Object](objs []resource.Object) (all []T) {
	for _, obj := range objs {
		if typed, ok := obj.(T); ok {
			all = append(all, typed)
		}
	}
	return all
}

// claims indexes routes by the requests that they claim.
func claims(objs []resource.Object) map[string]*resource.Route {
	claimed := map[string]*resource.Route{}
	for _, route := range All[*resource.Route](objs) {
		for _, claim := range route.Claims() {
			claimed[claim.Token] = route
		}
	}
	return claimed
}
