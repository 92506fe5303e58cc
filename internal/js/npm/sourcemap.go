package npm

import (
	"encoding/json"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/lib/sourcemap"
)

// reduceSourceMap reduces a source map for storage with a module. For packages it keeps only line mappings: with
// columns, the map would be as large as the code.
func reduceSourceMap(data []byte) (*sourcemap.Map, error) {
	m := new(sourcemap.Map)
	if err := json.Unmarshal(data, m); err != nil {
		return nil, err
	}
	lines, err := m.SegmentsByLine()
	if err != nil {
		return nil, err
	}

	// Shorten the paths of the sources. The path of a package's file is cut to begin at its last node_modules.
	isPackage := make([]bool, len(m.Sources))
	for i, source := range m.Sources {
		m.Sources[i] = path.Clean("/" + source)[1:] // without any leading "../"
		if at := strings.LastIndex(source, packagesDir); at >= 0 {
			isPackage[i] = true
			m.Sources[i] = source[at:]
		}
	}

	// For a package, keep only the first segment of each run of segments from the same source.
	continuesPackage := func(a, b sourcemap.Segment) bool {
		return a.SourceIndex == b.SourceIndex && isPackage[a.SourceIndex]
	}
	for i, segments := range lines {
		lines[i] = slices.CompactFunc(segments, continuesPackage)
	}

	m.Names = []string{}
	m.SetSegments(lines)
	return m, nil
}

// embedSourceIn embeds the file's source code in the bundle's source map, so that the console and diffs can show it.
// The bundle is returned unchanged if the result would exceed f.MaxBundleSize. Imported files are not embedded, because
// their unused parts were never meant to be deployed.
func (f File) embedSourceIn(bundle []byte) []byte {
	script, m := sourcemap.SplitInline(bundle)
	if m == nil {
		return bundle
	}

	m.Embed(filepath.Base(f.Path), string(f.Code))
	embedded := slices.Concat(script, []byte(m.Comment()))
	if f.MaxBundleSize != 0 && len(embedded) > f.MaxBundleSize {
		return bundle
	}
	return embedded
}
