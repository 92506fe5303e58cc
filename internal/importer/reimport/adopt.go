package reimport

import (
	"regexp"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// kongStep matches directives that the conversion of a Kong file writes.
var kongStep = regexp.MustCompile(
	`^"(request_header X-Forwarded-Prefix /|request_header -X-Consumer-\*|error \\"not converted from )`,
)

// Adopt adds the resources of imports by a release that did not mark them. Those of one transaction have the same time
// of creation. history returns, by such a time in Unix nanoseconds, whether the transaction was an import, where that
// is known.
func (im *Import) Adopt(imported []resource.Object, history func() (map[int64]bool, error)) error {
	unmarked := slices.DeleteFunc(slices.Clone(im.stored), func(obj resource.Object) bool { return ownerOf(obj) != "" })
	if !slices.ContainsFunc(unmarked, func(obj resource.Object) bool { return im.shared[obj.Key()] }) {
		return nil
	}
	imports, err := history()
	if err != nil {
		return err
	}
	named, found := index(imported), false
	generated := func(obj resource.Object) bool {
		holder, ok := obj.(resource.PolicyHolder)
		return ok && slices.ContainsFunc(holder.Steps(), func(s resource.Step) bool {
			return im.format == Kong && kongStep.Match(s.Options) ||
				im.format == OpenAPI && s.Policy == "validate" && named[obj.Key()] != nil
		})
	}
	onService := func(obj resource.Object) bool {
		route, ok := obj.(*resource.Route)
		return ok && named[serviceOf(route)] != nil
	}
	for _, obj := range unmarked { // a later import may have added only routes that are now removed
		im.shared[obj.Key()] = im.shared[obj.Key()] || im.format == Kong && onService(obj)
	}
	for at, made := range groupBy(unmarked, func(obj resource.Object) int64 {
		return obj.Metadata().CreatedAt.UnixNano()
	}) {
		isImport, known := imports[at]
		if !known {
			isImport = slices.ContainsFunc(made, generated)
		}
		shared, all := im.overlap(made)
		found = found || shared > 0 && (isImport || im.format == Kong && !known)
		for _, obj := range made {
			im.owned[obj.Key()] = isImport && 2*shared > min(all, len(imported)) &&
				(im.format == Kong || onService(obj) || im.shared[obj.Key()])
		}
	}
	for _, obj := range unmarked {
		isImport, known := imports[obj.Metadata().CreatedAt.UnixNano()]
		im.doubtful[obj.Key()] = found && (isImport || !known) && (onService(obj) || obj.Key().Kind == "key")
	}
	return nil
}
