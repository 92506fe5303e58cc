// Package reimport records which import made a resource, and decides what becomes of leftovers: the resources of an
// import that its files no longer have.
//
// owner.go marks resources with the name of their import, usually in a tag, and recognizes those of an earlier import
// of the same files. plan.go decides what to store, keep, revoke or delete (--prune), and names.go refuses to take
// names from other imports. project.go has what an import with --project needs instead. routes.go keeps leftover routes
// from admitting more than before, and shares.go does so for the entries of a split.
package reimport

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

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
	format, name      string // name is what the import marks its resources with
	stored            []resource.Object
	storedByKey       map[resource.Key]resource.Object
	ownedByThisImport map[resource.Key]bool
	alsoInFiles       map[resource.Key]bool // the stored resources that the files also have
	doubtful          map[resource.Key]bool // those that may or may not be from an earlier version of the files
}

// New starts an import, and finds the stored resources that belong to it. stored must be valid and in the order of
// [Kinds]. source is an absolute path, or a word such as stdin for a channel that can carry any file.
//
// Each import marks its resources with its name. The resources of an earlier import belong to this one if the files
// mostly repeat that import. An equal source is not enough, because one path can hold the files of several teams in
// turn.
func New(format, source string, stored, imported []resource.Object) *Import {
	namePrefix, sourceName := nameAfterSource(format, source, imported)
	im := &Import{
		format:            format,
		name:              sourceName,
		stored:            stored,
		storedByKey:       indexByKey(stored),
		ownedByThisImport: map[resource.Key]bool{},
		doubtful:          map[resource.Key]bool{},
	}

	im.findShared(imported)
	// Members of a project belong to no import, although one that was exported may still have an import's mark.
	unowned := slices.DeleteFunc(
		slices.Clone(stored),
		func(o resource.Object) bool { return o.Metadata().Project != "" },
	)
	byImportName := groupBy(unowned, importNameOf)

	// Give this import a name that no earlier one has. It keeps that name unless it turns out to repeat an earlier
	// import.
	for n := 2; byImportName[im.name] != nil; n++ {
		im.name = fmt.Sprintf("%s-%d", sourceName, n)
	}

	isOurs := map[string]bool{} // by the name of an earlier import
	for earlierName, objects := range byImportName {
		// The same directory and file name may be another checkout of the same files, or the files of another team.
		sameLabel := filepath.IsAbs(source) && strings.HasPrefix(earlierName, namePrefix)
		isRepeated := im.repeats(objects, len(imported), sameLabel)
		isEdited := strings.HasPrefix(earlierName, sourceName) && keepsMostOf(objects, imported)
		isOurs[earlierName] = strings.HasPrefix(earlierName, format+":") && (isRepeated || isEdited)
	}

	// An empty file removes the earlier import of its path, unless a second import, named "…-2", has used that path
	// too.
	if len(imported) == 0 {
		isOurs[sourceName] = byImportName[sourceName+"-2"] == nil
	}

	im.adopt(unowned, isOurs, sourceName)
	return im
}

// repeats reports whether the files, which have importedCount resources, mostly repeat an earlier import. If that
// import has the same label, half of the smaller of the two is enough.
func (im *Import) repeats(earlier []resource.Object, importedCount int, sameLabel bool) bool {
	shared, total := im.countShared(earlier)
	halfShared := shared > 0 && 2*shared >= min(total, importedCount)
	return 2*shared > total || (sameLabel && halfShared)
}

// adopt takes over the name and the resources of the earlier imports in isOurs. The origin of any other resource is
// uncertain if it comes from the same source, or if it has no mark and the files have some of the unmarked resources.
func (im *Import) adopt(stored []resource.Object, isOurs map[string]bool, sourceName string) {
	// Releases before 0.4.0 did not mark what they imported.
	sharesUnmarked := slices.ContainsFunc(stored, func(obj resource.Object) bool {
		return importNameOf(obj) == "" && im.alsoInFiles[obj.Key()] && (im.format == Kong || obj.Key().Kind == "route")
	})

	for _, obj := range stored {
		if markedName := importNameOf(obj); isOurs[markedName] {
			im.name = markedName
			im.ownedByThisImport[obj.Key()] = true
		} else {
			im.doubtful[obj.Key()] = strings.HasPrefix(markedName, sourceName) || (markedName == "" && sharesUnmarked)
		}
	}
}

// nameAfterSource returns the name that an import gets from its source, in the form "<format>:<label>:<hash>". prefix
// is that name without the hash. A path identifies an import by itself. For a channel such as stdin, the hash also
// covers the content.
func nameAfterSource(format, source string, imported []resource.Object) (prefix, name string) {
	label := source
	identity := []byte(source)
	if filepath.IsAbs(source) {
		label = notInNames.ReplaceAllString(filepath.Base(filepath.Dir(source))+"/"+filepath.Base(source), "-")
	} else {
		for _, obj := range imported {
			identity = fmt.Appendln(identity, obj.Key())
		}
		for _, route := range OfType[*resource.Route](imported) {
			identity = fmt.Appendln(identity, route.Hosts, route.Paths)
		}
	}

	const maxLabelLength = 90
	prefix = format + ":" + label[max(len(label)-maxLabelLength, 0):] + ":"
	return prefix, fmt.Sprintf("%s%.4x", prefix, sha256.Sum256(identity))
}

// keepsMostOf reports whether the files still have most services or most routes of an earlier import. Consumers count
// only if it has no routes, because teams share them.
func keepsMostOf(previous, imported []resource.Object) bool {
	importedByKey := indexByKey(imported)
	importedByClaim := indexByClaim(imported)
	balance := map[string]int{} // by kind, those that remain minus those that are gone

	for _, obj := range previous {
		remains := importedByKey[obj.Key()] != nil
		switch old := obj.(type) {
		case *resource.Route:
			// A route remains if an imported one matches the same requests as its first method and path.
			remains = importedByClaim[old.Claims()[0].Token] != nil
		case *resource.Service: // many teams call theirs "api", so the host must match too
			next, ok := importedByKey[old.Key()].(*resource.Service)
			remains = ok && (next.URLs == nil || firstURL(next).Host == firstURL(old).Host)
		}
		if remains {
			balance[obj.Key().Kind]++
		} else {
			balance[obj.Key().Kind]--
		}
	}

	if OfType[*resource.Route](previous) == nil {
		return balance["service"] > 0 || balance["consumer"] > 0
	}
	return balance["service"] > 0 || balance["route"] > 0
}

// findShared sets im.alsoInFiles, which says for each stored resource whether the files have it too. Keys are
// recognized by their hash, and routes by the requests that they match and by their service.
func (im *Import) findShared(imported []resource.Object) {
	importedByKey := indexByKey(imported)
	importedByClaim := indexByClaim(imported)
	hashes := groupBy(
		OfType[*resource.APIKey](imported), func(k *resource.APIKey) string { return k.Hash },
	)

	im.alsoInFiles = map[resource.Key]bool{}
	for _, obj := range im.stored {
		shared := importedByKey[obj.Key()] != nil
		switch old := obj.(type) {
		case *resource.Route:
			// A name identifies a route only for Kong. In OpenAPI, versions of an API have the same operation IDs.
			sameRoute := (shared && im.format == Kong) || importedByClaim[old.Claims()[0].Token] != nil
			shared = sameRoute && (old.Service == "" || importedByKey[serviceOf(old)] != nil)
		case *resource.APIKey:
			shared = hashes[old.Hash] != nil
		}
		im.alsoInFiles[obj.Key()] = shared
	}
}

// countShared counts the resources of an earlier import that the files also have, and all of its resources except
// unshared routes for preflights. If that import has routes, shared is 0 unless the files have one of its routes or
// services.
func (im *Import) countShared(previous []resource.Object) (shared, total int) {
	isRelated := OfType[*resource.Route](previous) == nil
	for _, obj := range previous {
		route, isRoute := obj.(*resource.Route)
		if im.alsoInFiles[obj.Key()] {
			shared++
			isRelated = isRelated || isRoute || obj.Key().Kind == "service"
		} else if isRoute && route.When != "" && slices.Equal(route.Methods, []string{"OPTIONS"}) {
			continue // routes for preflights are added later
		}
		total++
	}

	if !isRelated {
		return 0, total
	}
	return shared, total
}

// Owns reports whether the import has made a stored resource.
func (im *Import) Owns(key resource.Key) bool { return im.ownedByThisImport[key] }

// IsFromOtherImport reports whether another import has made a stored resource.
func (im *Import) IsFromOtherImport(key resource.Key) bool {
	return !im.ownedByThisImport[key] && importNameOf(im.storedByKey[key]) != ""
}

// Disown makes the import treat a resource like one that it has not made.
func (im *Import) Disown(key resource.Key) { delete(im.ownedByThisImport, key) }

// StoredResource returns a stored resource, or nil.
func (im *Import) StoredResource(key resource.Key) resource.Object { return im.storedByKey[key] }

// Others names the other imports of the same format in the namespace.
func (im *Import) Others() (sources []string) {
	for _, obj := range im.stored {
		if source, ok := strings.CutPrefix(importNameOf(obj), im.format+":"); ok && !im.ownedByThisImport[obj.Key()] {
			sources = append(sources, source)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(sources)))
}

// tagsOf returns a pointer to the tags that hold an import's mark. A consumer has its mark in its data instead, because
// its tags grant access, so it gets a pointer to an unused list.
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

// importNameOf returns the name of the import that has marked a resource, or "".
func importNameOf(obj resource.Object) string {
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

// MarkOwned records that the import has made a resource.
func (im *Import) MarkOwned(obj resource.Object) {
	if consumer, ok := obj.(*resource.Consumer); ok {
		setData(consumer, "import", im.name)
	}
	if tags := tagsOf(obj); importNameOf(obj) != im.name {
		*tags = append(
			slices.DeleteFunc(slices.Clone(*tags), func(tag string) bool { return strings.HasPrefix(tag, tagPrefix) }),
			tagPrefix+im.name,
		)
	}
}

// setData sets a member of a consumer's data, unless that is not an object.
func setData(consumer *resource.Consumer, name, value string) {
	data := map[string]json.RawMessage{}
	if consumer.Data == nil || (json.Unmarshal(consumer.Data, &data) == nil && data != nil) {
		data[name], _ = resource.MarshalUnescaped(value)
		consumer.Data, _ = resource.MarshalUnescaped(data) // it comes from JSON
	}
}

func indexByKey(objs []resource.Object) map[resource.Key]resource.Object {
	byKey := make(map[resource.Key]resource.Object, len(objs))
	for _, obj := range objs {
		byKey[obj.Key()] = obj
	}
	return byKey
}

func groupBy[T any, K comparable](items []T, keyOf func(T) K) map[K][]T {
	groups := map[K][]T{}
	for _, item := range items {
		key := keyOf(item)
		groups[key] = append(groups[key], item)
	}
	return groups
}

func serviceOf(route *resource.Route) resource.Key {
	return resource.Key{Kind: "service", Namespace: route.Namespace, Name: route.Service}
}

// OfType returns the resources of one type.
func OfType[T resource.Object](objs []resource.Object) (all []T) {
	for _, obj := range objs {
		if typed, ok := obj.(T); ok {
			all = append(all, typed)
		}
	}
	return all
}

// indexByClaim indexes routes by the tokens of their claims. A claim stands for a method and path of a route, and
// tokens are equal for patterns that match the same requests.
func indexByClaim(objs []resource.Object) map[string]*resource.Route {
	claimed := map[string]*resource.Route{}
	for _, route := range OfType[*resource.Route](objs) {
		for _, claim := range route.Claims() {
			claimed[claim.Token] = route
		}
	}
	return claimed
}
