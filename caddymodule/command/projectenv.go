package command

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/lib/text/envfile"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
)

// envfileUsage is the help text of --envfile for commands that read the project's .env by default.
const envfileUsage = envfile.Usage + ` (default: the project's .env; "" for none)`

// variables holds the flags that supply environment variables, and what has been read for them.
type variables struct {
	allowed     []string // the names given with --env
	envfiles    []string
	environment session.Environment
	faults      envfile.Faults
}

// addFlags adds --envfile and --environment. environmentUsage is the help text of the latter.
func (v *variables) addFlags(cmd *cobra.Command, environmentUsage string) {
	cmd.Flags().StringSliceVar(&v.envfiles, "envfile", nil, envfileUsage)
	v.environment.AddFlag(cmd, environmentUsage)
}

// findEnvFile returns the nearest .env file in dir or its ancestors, or "". A directory is searched only if it is
// within one of roots, is within the working directory, or contains a resources.yaml.
func findEnvFile(dir string, roots []string) string {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return ""
	}

	for {
		if isProjectDir(dir, roots) {
			name := filepath.Join(dir, ".env")
			if info, err := os.Stat(name); err == nil && info.Mode().IsRegular() {
				return name
			}
		}

		parent := filepath.Dir(dir)
		if parent == dir {
			return ""
		}
		dir = parent
	}
}

// isProjectDir reports whether the absolute path dir contains a resources.yaml, or is within the working directory or
// one of roots.
func isProjectDir(dir string, roots []string) bool {
	if _, err := os.Stat(filepath.Join(dir, "resources.yaml")); err == nil {
		return true
	}

	containsDir := func(root string) bool {
		root, _ = filepath.Abs(root) // on error, root is empty and Rel fails
		rel, err := filepath.Rel(root, dir)
		return err == nil && filepath.IsLocal(rel)
	}
	return containsDir(".") || slices.ContainsFunc(roots, containsDir)
}

// readProjectEnv reads the variables of a .env file found by [findEnvFile]. A variable that the process environment
// already sets keeps that value. An invalid file only gets a line on stderr, because it may be meant for another
// program.
func readProjectEnv(file string, stderr io.Writer) (map[string]string, envfile.Faults) {
	if file == "" {
		return nil, nil
	}

	values := map[string]string{}
	faults, err := envfile.Load([]string{file}, func(name, value string) error {
		values[name] = value
		return nil
	})
	if err != nil {
		fmt.Fprintln(stderr, "ignoring .env:", err)
	}
	preferProcess(values, faults)
	return values, faults
}

// preferProcess gives each variable of some files the value that the process has for it, if any. That settles a fault.
func preferProcess(values map[string]string, faults envfile.Faults) {
	for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(values)), maps.Keys(faults)) {
		if value, set := os.LookupEnv(name); set { //nolint:forbidigo // the environment takes precedence over files
			values[name] = value
			delete(faults, name)
		}
	}
}

// loadEnvironment reads the file of --environment, if the flag is given. It comes before the other files.
func (v *variables) loadEnvironment() error {
	return v.environment.Load(os.Getenv) //nolint:forbidigo // files are compared with the shell
}

// loadEnvFiles loads the files of --envfile into the process environment, and sets v.faults. It returns the effective
// value of each variable that the files define.
func (v *variables) loadEnvFiles() (values map[string]string, err error) {
	values = map[string]string{}
	v.faults, err = envfile.Load(v.envfiles, func(name, value string) error {
		values[name] = value
		return envfile.Setenv(name, value)
	})
	preferProcess(values, v.faults)
	return values, err
}

// load reads the file of --environment, and loads the files of --envfile into the process environment. If that flag is
// absent and path is a directory, it loads the nearest .env file instead.
func (v *variables) load(cmd *cobra.Command, path string) error {
	if err := v.loadEnvironment(); err != nil {
		return err
	}

	// Modules read the variables of --env from the process, and should see the same values as the resource files.
	for name, value := range v.environment.Values {
		if !slices.Contains(v.allowed, name) {
			continue
		}
		if err := os.Setenv(name, value); err != nil {
			return fmt.Errorf("%s: %q: %w", v.environment.File, name, err)
		}
	}

	if info, err := os.Stat(path); err != nil || !info.IsDir() || cmd.Flags().Changed("envfile") {
		_, err := v.loadEnvFiles()
		return cmp.Or(err, v.faults.Check(v.allowed...))
	}

	var values map[string]string
	values, v.faults = readProjectEnv(findEnvFile(path, []string{path}), cmd.ErrOrStderr())
	for name, value := range values {
		if err := envfile.Setenv(name, value); err != nil {
			return fmt.Errorf(".env: %q: %w", name, err)
		}
	}
	return v.faults.Check(v.allowed...)
}

// newReader returns a reader of resource files that expands the variables. Call it after [variables.load].
func (v *variables) newReader() manifest.Reader {
	reader := manifest.Reader{
		LookupEnv:            os.LookupEnv, //nolint:forbidigo // secrets may refer to environment variables
		EnvFaults:            v.faults,
		UnrestrictedEnvNames: v.allowed,
		AdviceForUnset:       v.environment.AdviceFor,
	}
	return reader.WithPublicValues(v.environment.File, v.environment.Values)
}
