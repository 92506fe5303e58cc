// Package reimport relates imported resources to those that an earlier import of the same files has stored. Only a
// project replaces resources, and the server knows its members. An import without a project marks what it creates, so
// that a project can adopt it later.
//
// marks.go writes and reads the marks, and owner.go recognizes an earlier import by them. leftovers.go finds its
// resources that the files no longer have. settings.go keeps the settings that a Kong file cannot express.
package reimport

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Kinds are the kinds that imports make.
var Kinds = []string{"route", "service", "module", "secret", "key", "consumer"}

// The formats of imports.
const (
	Kong    = "kong"
	OpenAPI = "openapi"
)

var notInNames = regexp.MustCompile(`[^\w./-]+`)

// Import is one import into a namespace.
type Import struct {
	format, name      string // name is what the import marks its resources with
	stored            []resource.Object
	storedByKey       map[resource.Key]resource.Object
	ownedByThisImport map[resource.Key]bool
	alsoInFiles       map[resource.Key]bool // the stored resources that the files also have
}

// New starts an import, and finds the stored resources that belong to it. stored must be valid.
// source is an absolute path, or a word such as stdin for a channel that can carry any file.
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

	// An empty file continues the earlier import of its path, unless a second import, named "…-2", has used that
	// path too.
	if len(imported) == 0 {
		isOurs[sourceName] = byImportName[sourceName+"-2"] == nil
	}

	im.adopt(unowned, isOurs)
	return im
}

// repeats reports whether the files, which have importedCount resources, mostly repeat an earlier import. If that
// import has the same label, half of the smaller of the two is enough.
func (im *Import) repeats(earlier []resource.Object, importedCount int, sameLabel bool) bool {
	shared, total := im.countShared(earlier)
	halfShared := shared > 0 && 2*shared >= min(total, importedCount)
	return 2*shared > total || (sameLabel && halfShared)
}

// adopt takes over the name and the resources of the earlier imports in isOurs.
func (im *Import) adopt(stored []resource.Object, isOurs map[string]bool) {
	for _, obj := range stored {
		if markedName := importNameOf(obj); isOurs[markedName] {
			im.name = markedName
			im.ownedByThisImport[obj.Key()] = true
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

// StoredResource returns a stored resource, or nil.
func (im *Import) StoredResource(key resource.Key) resource.Object { return im.storedByKey[key] }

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

func firstURL(service *resource.Service) *url.URL {
	if u, err := url.Parse(service.URLs[0]); err == nil {
		return u
	}
	return &url.URL{Path: service.URLs[0]}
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
