// Command gen generates the files that are derived from the program itself. Run `go generate ./types` after changing
// the resource kinds, the hooks, the exports of host modules, or the configuration:
//
//   - types/dgate.d.ts, the TypeScript declarations for authors of modules: the kinds from the
//     registry, the hooks from their table, and the file types.d.ts of each package whose objects
//     scripts see
//   - tools/types/surface.ts, which uses everything that scripts can import, so that the TypeScript
//     compiler finds what has no declaration
//   - docs/reference/resources.md, the kinds and their fields, from the registry
//   - docs/reference/config.md, the JSON configuration, from the comments of its structs
//   - internal/resource/policyinfo/policies.json and each policy's table in the manual, the policies and their options,
//     from the registry in the package handlers and the comments of its structs
//   - docs/reference/findings.md, the rules of warnings, from the package lint
//   - docs/reference/cli.md, the commands and their flags, from their help
//   - the table of roles in docs/reference/admin.md, from what each endpoint of the admin API needs
//
// It must be run at the root of the repository. The variable generators names the function for each file, and
// structs.go reads the comments of structs for several of them.
package main

import (
	"fmt"
	"os"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "gen:", err)
		os.Exit(1)
	}
}

// generators maps each generated file to the function that returns its content.
var generators = map[string]func() ([]byte, error){
	"types/dgate.d.ts":                           typeDeclarations,
	"tools/types/surface.ts":                     surfaceModule,
	"docs/reference/resources.md":                resourcesPage,
	"docs/reference/config.md":                   configPage,
	"docs/reference/findings.md":                 findingsPage,
	"docs/reference/cli.md":                      cliPage,
	"docs/reference/admin.md":                    adminPage,
	"internal/resource/policyinfo/policies.json": policyList,
}

func run() error {
	for name, generate := range generators {
		text, err := generate()
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if err := writeFile(name, text); err != nil {
			return err
		}
	}
	return fillOptionTables()
}

func writeFile(name string, text []byte) error {
	return os.WriteFile(name, text, 0o644) //nolint:gosec // all may read the repository
}
