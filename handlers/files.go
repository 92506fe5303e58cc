package handlers

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"

	"github.com/dgate-io/caddy-dgate/internal/js/npm"
	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// ScriptModule is one module of a script: the contents of a file when the Caddyfile was adapted.
type ScriptModule struct {
	// The name used in imports and errors: the file's path, relative to the directory of the first file.
	Name string `json:"name"`

	// `typescript` or `javascript`. Default: `typescript`.
	Type string `json:"type,omitempty"`

	// The source code.
	Source string `json:"source"`
}

// moduleTypeByExt maps file extensions to module types.
var moduleTypeByExt = map[string]string{
	".ts": resource.TypeScript, ".mts": resource.TypeScript, ".cts": resource.TypeScript, ".tsx": resource.TypeScript,
	".js": resource.JavaScript, ".mjs": resource.JavaScript, ".cjs": resource.JavaScript, ".jsx": resource.JavaScript,
	".json": resource.JavaScript, // data that other modules import
}

// hasModuleExt reports whether a file has the extension of a module.
func hasModuleExt(file string) bool {
	return moduleTypeByExt[strings.ToLower(filepath.Ext(file))] != ""
}

// readScriptFiles reads the files of a script, of which the first is the entry.
func readScriptFiles(files []string) ([]ScriptModule, error) {
	modules := make([]ScriptModule, len(files))
	for i, file := range files {
		var err error
		if modules[i], err = readScriptFile(file, files); err != nil {
			return nil, err
		}
	}
	return modules, nil
}

// readScriptFile reads file, which is one of the files of a script. If it imports npm packages, the result is a
// JavaScript bundle, in which imports of the script's own files remain imports.
func readScriptFile(file string, files []string) (ScriptModule, error) {
	if !hasModuleExt(file) {
		return ScriptModule{}, fmt.Errorf(
			"%s is not a script: its name must end in .ts, .mts, .cts, .tsx, .js, .mjs, .cjs, .jsx or, for data, .json",
			file,
		)
	}
	source, err := readSource(file)
	if err != nil {
		return ScriptModule{}, err
	}

	relativePath, err := filepath.Rel(filepath.Dir(files[0]), file)
	if err != nil {
		return ScriptModule{}, fmt.Errorf("%s: %w", file, err)
	}
	name := filepath.ToSlash(relativePath)

	code, bundled, err := npm.File{
		Path:          file,
		Code:          []byte(source),
		IsDGateModule: importsSibling(file, files),
		MaxBundleSize: resource.MaxModuleSize,
	}.Bundle()
	if err != nil {
		return ScriptModule{}, fmt.Errorf("%s: %w", file, err)
	}
	if bundled {
		return ScriptModule{Name: name, Type: resource.JavaScript, Source: string(code)}, nil
	}
	return ScriptModule{Name: name, Type: moduleTypeByExt[strings.ToLower(filepath.Ext(file))], Source: source}, nil
}

// importsSibling returns a function that reports whether an import path in file refers to one of files.
func importsSibling(file string, files []string) func(string) bool {
	return func(path string) bool {
		path = filepath.Join(filepath.Dir(file), path)
		if hasModuleExt(path) {
			path = strings.TrimSuffix(path, filepath.Ext(path))
		}
		return slices.ContainsFunc(files, func(other string) bool {
			return strings.TrimSuffix(other, filepath.Ext(other)) == path
		})
	}
}

// readSource reads a module's file. It stops at the size limit, in case the path names a huge file.
func readSource(file string) (string, error) {
	f, err := os.Open(file)
	if err != nil {
		return "", err
	}
	defer f.Close() //nolint:errcheck  // the file is only read

	data, err := io.ReadAll(io.LimitReader(f, resource.MaxModuleSize+1))
	switch {
	case err != nil:
		return "", err
	case len(data) > resource.MaxModuleSize:
		return "", fmt.Errorf("%s: must not be larger than %d bytes", file, resource.MaxModuleSize)
	}

	if data, err = text.DecodeToUTF8(data); err != nil {
		return "", fmt.Errorf("%s: %w", file, err)
	}
	return string(data), nil
}

// toModuleResources validates the names and types of script modules, and converts them to module resources. edition
// selects the set of defaults for those resources.
func toModuleResources(modules []ScriptModule, edition int) ([]*resource.Module, error) {
	edition = cmp.Or(edition, resource.DefaultEdition)
	out := make([]*resource.Module, len(modules))
	seen := map[string]bool{}
	for i, m := range modules {
		switch {
		case m.Name == "":
			return nil, fmt.Errorf("modules[%d]: name is required", i)
		case seen[m.Name]:
			return nil, fmt.Errorf("module %s is listed twice", m.Name)
		}

		seen[m.Name] = true
		m.Type = cmp.Or(m.Type, resource.TypeScript)
		if m.Type != resource.TypeScript && m.Type != resource.JavaScript {
			return nil, fmt.Errorf("module %s: type must be typescript or javascript, not %q", m.Name, m.Type)
		}

		out[i] = &resource.Module{Name: m.Name, Type: m.Type, Payload: []byte(m.Source), Edition: edition}
	}
	return out, nil
}

// Beside returns the absolute form of a path that is relative to the Caddyfile. A path that begins with a
// placeholder is returned unchanged.
func Beside(d *caddyfile.Dispenser, path string) string {
	if filepath.IsAbs(path) || (len(path) > 0 && path[0] == '{') {
		return path
	}
	abs, err := filepath.Abs(filepath.Join(filepath.Dir(d.File()), path))
	if err != nil {
		return path
	}
	return abs
}
