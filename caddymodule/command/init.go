package command

import (
	"bytes"
	"crypto/rand"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/schemas"
	"github.com/dgate-io/caddy-dgate/types"
)

// template holds the files of a new project. projectFiles adds the type declarations and the schema.
//
//go:embed template
var template embed.FS

const declarationsFile = "dgate.d.ts"

// gitignore is the .gitignore of a new project. It lists the dev server's data (which includes keys), npm packages and
// the .env file.
const gitignore = devDataDir + "/\nnode_modules/\n.env\n"

// howToContinue ends the output of init.
const howToContinue = `
The tutorial takes this project to production:
https://github.com/dgate-io/caddy-dgate/blob/main/docs/tutorial.md
`

// initCommand returns `caddy dgate init`, which creates a runnable example project.
func initCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "init <directory>",
		Short:   "Create a project with modules, routes and tests",
		GroupID: cli.GroupAuthors,
		Long: "Create a project in a directory: modules, routes, tests, type declarations, a\n" +
			"schema for editors, a Caddyfile and a .gitignore. Keeps an existing .gitignore, and\nwrites nothing if one of the other files already exists.",
		Example: "  caddy dgate init shop",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 {
				return errors.New("init takes a directory, as in init shop; use . for the current one")
			}
			return nil
		},
		RunE: runInit,
	}
}

// runInit creates a project in the directory args[0], and prints its files and the next steps.
func runInit(cmd *cobra.Command, args []string) error {
	dir := args[0]
	fileNames, err := writeProject(dir)
	if err != nil {
		return err
	}

	note := ""
	err = writeNewFile(filepath.Join(dir, ".gitignore"), []byte(gitignore))
	switch {
	case errors.Is(err, fs.ErrExist):
		entries := strings.Join(strings.Fields(gitignore), ", ")
		note = "kept the existing .gitignore; it should list " + entries + "\n"
	case err != nil:
		return err
	default:
		fileNames = append(fileNames, ".gitignore")
	}

	files := strings.Join(fileNames, ", ")
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s has %s\n%s\nnext:\n%s", dir, files, note, nextCommands(dir))

	fmt.Fprint(cmd.ErrOrStderr(), howToContinue)
	return err
}

// nextCommands returns the commands to suggest after init.
func nextCommands(dir string) string {
	text := "  caddy dgate test\n  caddy dgate dev\n"
	if filepath.Clean(dir) != "." {
		text = "  cd " + dir + "\n" + text
	}
	return text
}

// writeProject writes the files of a new project to dir and returns their names. If any of them already exists, it
// fails without writing anything.
func writeProject(dir string) ([]string, error) {
	names, contents, err := projectFiles(dir)
	if err != nil {
		return nil, err
	}

	var existing []string
	for _, name := range names {
		if _, err := os.Lstat(filepath.Join(dir, name)); !errors.Is(err, fs.ErrNotExist) {
			existing = append(existing, name)
		}
	}
	if len(existing) > 0 {
		return nil, fmt.Errorf(
			"%s already contains %s, so nothing was written; choose another directory",
			dir,
			strings.Join(existing, ", "),
		)
	}

	if err := os.MkdirAll(dir, 0o777); err != nil { //nolint:gosec // the umask is the user's
		return nil, err
	}
	for _, name := range names {
		if err := writeNewFile(filepath.Join(dir, name), contents[name]); err != nil {
			return nil, err
		}
	}
	return names, nil
}

// projectFiles returns the names of the files of a new project in dir, and their contents by name.
func projectFiles(dir string) (names []string, contents map[string][]byte, err error) {
	schema, err := schemas.File()
	if err != nil {
		return nil, nil, err
	}
	contents = map[string][]byte{
		// The template selects the defaults of edition 2027, which need additional type declarations.
		declarationsFile: []byte(types.Declarations + types.Edition2027),
		schemas.FileName: schema,
	}

	entries, err := template.ReadDir("template")
	if err != nil {
		return nil, nil, err
	}
	for _, entry := range entries {
		data, err := template.ReadFile("template/" + entry.Name())
		if err != nil {
			return nil, nil, err
		}
		names = append(names, entry.Name())
		contents[entry.Name()] = data
	}

	// The template has the word PROJECT in place of the project's name.
	project := []byte(projectName(dir))
	contents["resources.yaml"] = bytes.Replace(contents["resources.yaml"], []byte("PROJECT"), project, 1)
	return append(names, declarationsFile, schemas.FileName), contents, nil
}

// projectName returns a name like shop-x7kq for a project in dir. Without the random part, two teams whose directories
// are both called gateway would delete each other's resources.
func projectName(dir string) string {
	absolute, _ := filepath.Abs(dir) // after an error, ProjectID rejects the name
	suffix := "-" + strings.ToLower(rand.Text()[:4])
	name, err := resource.ProjectID(filepath.Base(absolute)+suffix, "")
	if err != nil {
		return "project" + suffix
	}
	return name
}

// writeNewFile writes a file, and fails if it exists.
func writeNewFile(name string, data []byte) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666) //nolint:gosec // the umask is the user's
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Close())
}
