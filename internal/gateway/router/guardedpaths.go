package router

import (
	"maps"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway/pathtree"
)

// guardedPaths indexes the patterns of guarded routes by their applications, in the paths that those get. Like a
// [Router], it shares most of its parts with the index that it replaces.
type guardedPaths struct {
	byApplication map[string]guardedTrees
	indirect      int // how many of the indexed routes have hosts, or change the path
}

// guardedTrees has the guarded paths of one application, by the hosts of their routes.
type guardedTrees map[HostKey]*pathtree.Tree[*guardedPath]

// listedHosts is the key in [guardedTrees] of the tree that has all routes with hosts. No host is spelled like it.
const listedHosts HostKey = "*"

// guardedPath is one pattern of a guarded route, or of one share of its split.
type guardedPath struct {
	*forwardedPattern
	route *Route
	index int // in the paths of the route

	// These are set if it is only the part of that pattern which the condition of a barrier singles out.
	partOf       *guardedPath
	foldedSource *pathtree.Pattern // the source of partOf, ignoring letter case
	condition    string
}

// treePlace identifies a pattern in one of the trees of [guardedPaths].
type treePlace struct {
	application string
	host        HostKey
	pattern     string
}

// guardedPathEdits collects changes to [guardedPaths]. Thousands of routes for different hosts can have the same
// pattern, so editing its place once for each of them would take quadratic time.
type guardedPathEdits struct {
	places        map[treePlace]*placeEdit
	removed       map[*Route]bool // a share that a new split reuses is removed, and added again
	indirectDelta int
}

type placeEdit struct {
	pattern *pathtree.Pattern
	added   []*guardedPath
}

// record notes that a route was added (delta 1) or removed (delta -1).
func (e *guardedPathEdits) record(route *Route, delta int) {
	if route.Shares != nil {
		for _, share := range route.Shares {
			e.record(share, delta)
		}
		return
	}
	if len(route.barriers) == 0 || len(route.Destinations) == 0 {
		return
	}

	if e.places == nil {
		e.places = map[treePlace]*placeEdit{}
		e.removed = map[*Route]bool{}
	}
	if delta < 0 {
		e.removed[route] = true
	}
	if !route.isDirect() {
		e.indirectDelta += delta
	}

	for _, destination := range route.Destinations {
		patterns := route.forwardedPatterns(destination.BasePath)
		for i := range patterns {
			path := &guardedPath{forwardedPattern: &patterns[i], route: route, index: i}
			if path.singlesOutPaths() {
				e.recordPath(destination.Application, path, delta > 0)
			}
			for _, part := range path.selections() {
				e.recordPath(destination.Application, part, delta > 0)
			}
		}
	}
}

// singlesOutPaths reports whether the pattern claims particular paths of its application.
func (p *guardedPath) singlesOutPaths() bool {
	// An alias for one page, such as / or /index.html, does not make that page private.
	if p.becomesConstant {
		return false
	}
	return p.text != "/*" // no pattern is wider
}

func (e *guardedPathEdits) recordPath(application string, path *guardedPath, isAdded bool) {
	hosts := path.route.HostKeys()
	if path.route.hosts != nil {
		hosts = append(slices.Clip(hosts), listedHosts)
	}

	for _, host := range hosts {
		place := treePlace{application: application, host: host, pattern: path.text}
		edit := e.places[place]
		if edit == nil {
			edit = &placeEdit{pattern: path.exact}
			e.places[place] = edit
		}
		if isAdded {
			edit.added = append(edit.added, path)
		}
	}
}

// with returns the index after the edits. It leaves g unchanged.
func (g guardedPaths) with(e *guardedPathEdits) guardedPaths {
	g.indirect += e.indirectDelta
	if len(e.places) == 0 {
		return g
	}

	edited := map[string]guardedTrees{}
	for place, edit := range e.places {
		trees := edited[place.application]
		if trees == nil {
			trees = guardedTrees{}
			maps.Copy(trees, g.byApplication[place.application])
			edited[place.application] = trees
		}

		trees[place.host] = trees[place.host].Update(edit.pattern, func(paths []*guardedPath) []*guardedPath {
			// Similar patterns share a place, and each edit must leave the additions of the others alone.
			isRemoved := func(path *guardedPath) bool { return path.text == place.pattern && e.removed[path.route] }
			return append(slices.DeleteFunc(paths, isRemoved), edit.added...)
		})
		if trees[place.host] == nil {
			delete(trees, place.host)
		}
	}

	previous := g.byApplication
	g.byApplication = make(map[string]guardedTrees, len(previous))
	maps.Copy(g.byApplication, previous)
	for application, trees := range edited {
		g.byApplication[application] = trees
		if len(trees) == 0 {
			delete(g.byApplication, application)
		}
	}
	return g
}
