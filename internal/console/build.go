package console

import (
	"embed"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/evanw/esbuild/pkg/api"
)

//go:embed app
var sources embed.FS

// compileSources bundles the console's embedded TypeScript and CSS with esbuild, and returns the files for browsers by
// name.
func compileSources() (map[string][]byte, error) {
	page, err := sources.ReadFile("app/" + IndexPage)
	if err != nil {
		return nil, err
	}

	files := map[string][]byte{IndexPage: page}
	result := api.Build(api.BuildOptions{
		EntryPoints:       []string{"app.ts", "app.css"},
		Plugins:           []api.Plugin{{Name: "embedded", Setup: setUpEmbeddedSources}},
		Bundle:            true,
		Format:            api.FormatESModule,
		Target:            api.ES2022,
		MinifyWhitespace:  true,
		MinifySyntax:      true,
		MinifyIdentifiers: true,
		LegalComments:     api.LegalCommentsNone,
		LogLevel:          api.LogLevelSilent,
		Charset:           api.CharsetUTF8,
		TsconfigRaw:       "{}",
		Outdir:            "out", // required, but the output stays in memory
	})

	var errs []error
	for _, m := range result.Errors {
		location := ""
		if m.Location != nil {
			location = fmt.Sprintf("%s:%d: ", m.Location.File, m.Location.Line)
		}
		errs = append(errs, errors.New(location+m.Text))
	}

	for _, f := range result.OutputFiles {
		files[path.Base(strings.ReplaceAll(f.Path, `\`, "/"))] = f.Contents
	}
	return files, errors.Join(errs...)
}

// generated has the files that the sources can import, and that are generated from the program's own data.
var generated = map[string]func() ([]byte, error){
	"registry.json": registryJSON, "declarations.json": declarationsJSON,
}

// setUpEmbeddedSources makes esbuild read the sources from the binary. Their imports must include the file extension.
func setUpEmbeddedSources(build api.PluginBuild) {
	build.OnResolve(api.OnResolveOptions{Filter: ".*"}, resolveImport)
	build.OnLoad(api.OnLoadOptions{Filter: ".*", Namespace: "generated"}, loadGenerated)
	build.OnLoad(api.OnLoadOptions{Filter: ".*", Namespace: "app"}, loadEmbedded)
}

// resolveImport assigns an import to the esbuild namespace whose loader provides it.
func resolveImport(args api.OnResolveArgs) (api.OnResolveResult, error) {
	if generated[args.Path] != nil {
		return api.OnResolveResult{Path: args.Path, Namespace: "generated"}, nil
	}
	return api.OnResolveResult{Path: path.Join(path.Dir(args.Importer), args.Path), Namespace: "app"}, nil
}

func loadGenerated(args api.OnLoadArgs) (api.OnLoadResult, error) {
	data, err := generated[args.Path]()
	text := string(data)
	return api.OnLoadResult{Contents: &text, Loader: api.LoaderJSON}, err
}

func loadEmbedded(args api.OnLoadArgs) (api.OnLoadResult, error) {
	data, err := sources.ReadFile(path.Join("app", args.Path))
	text := string(data)
	loader := api.LoaderTS
	if path.Ext(args.Path) == ".css" {
		loader = api.LoaderCSS
	}
	return api.OnLoadResult{Contents: &text, Loader: loader}, err
}
