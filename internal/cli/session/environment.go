package session

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/lib/text/envfile"
)

const (
	environmentFlag   = "environment"
	environmentSuffix = ".env"
)

// The help texts of -e, by what a command takes from it.
const (
	EnvironmentForFiles = "`name` of the namespace, and of the file NAME.env with its public values; " +
		"-f defaults to this directory"
	EnvironmentForValues    = "`name` of an environment, whose file NAME.env has public values"
	environmentForNamespace = "`name` of an environment, and so of the namespace; NAME.env must exist"
)

// Environment has the public values in ./NAME.env, for a command that reads them with -e NAME. For the namespace that
// the flag selects, see [Session.SelectNamespace].
//
// Anyone who can open a pull request can edit the file. So its values never enter the environment of the process,
// where they could select the admin address or a proxy.
type Environment struct {
	// File is the name of the file, and Values are its variables. Both are empty until [Environment.Load] has read it.
	File   string
	Values map[string]string

	cmd *cobra.Command
}

// AddFlag gives a command that reads the values its own -e, with another help text than the global flag.
func (e *Environment) AddFlag(cmd *cobra.Command, usage string) {
	e.cmd = cmd
	annotate(cmd, valuesAnnotation)
	cmd.Flags().StringP(environmentFlag, "e", "", usage)
	CompleteEnvironments(cmd)
}

// CompleteEnvironments registers the shell completion for the flag -e of cmd.
func CompleteEnvironments(cmd *cobra.Command) {
	complete := func(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
		files, _ := environmentFiles() // an unreadable directory offers nothing
		return slices.Sorted(maps.Keys(files)), cobra.ShellCompDirectiveNoFileComp
	}
	_ = cmd.RegisterFlagCompletionFunc(environmentFlag, complete) // fails only for a missing flag
}

// environmentName returns the value of -e.
func environmentName(cmd *cobra.Command) string {
	name, _ := cmd.Flags().GetString(environmentFlag) // a global flag, so this cannot fail
	return name
}

// IsSelected reports whether the flag was given. An empty name counts, so that an unset variable in a script cannot
// select the default namespace.
func (e *Environment) IsSelected() bool { return e.cmd.Flags().Changed(environmentFlag) }

// Load reads the file of the environment, if one is selected. getenv reads the variables of the shell, so call Load
// before other files are added to those.
func (e *Environment) Load(getenv func(string) string) error {
	if !e.IsSelected() {
		return nil
	}
	file, err := findEnvironmentFile(environmentName(e.cmd))
	if err != nil {
		return err
	}

	e.File = file
	e.Values = map[string]string{}
	faults, err := envfile.Load([]string{file}, func(name, value string) error {
		e.Values[name] = value
		return nil
	})
	if err != nil {
		return err
	}
	// The file is only for the resources, so all of its variables count as used.
	return errors.Join(faults.Check(slices.Collect(maps.Keys(faults))...), e.checkValues(getenv))
}

// checkValues refuses settings of this program, and values that the shell contradicts. Its errors have no values.
func (e *Environment) checkValues(getenv func(string) string) error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(e.Values)) {
		inShell := getenv(name)
		switch {
		case strings.HasPrefix(name, "DGATE_"):
			errs = append(errs, fmt.Errorf("%s cannot set %s; set it in the shell", e.File, name))
		case inShell != "" && inShell != e.Values[name]:
			errs = append(errs, fmt.Errorf("%s has another value in your shell than in %s; unset it", name, e.File))
		}
	}
	return errors.Join(errs...)
}

// findEnvironmentFile returns the name of an environment's file.
func findEnvironmentFile(name string) (string, error) {
	files, err := environmentFiles()
	if err != nil {
		return "", fmt.Errorf("-e: %w", err)
	}

	choices := "an environment is a file such as staging.env"
	if len(files) > 0 {
		choices = "the environments are " + strings.Join(slices.Sorted(maps.Keys(files)), ", ")
	}

	file, found := files[name]
	switch {
	case name == "":
		return "", fmt.Errorf("-e needs a name; %s", choices)
	case !found:
		return "", fmt.Errorf("no %s in this directory; %s", name+environmentSuffix, choices)
	case !file.Type().IsRegular(): // a link could make a file of secrets public
		return "", fmt.Errorf("%s must be a regular file", file.Name())
	}
	return file.Name(), nil
}

// environmentFiles returns the files NAME.env of the working directory, by NAME. Opening a file instead would ignore
// the letter case on macOS and Windows, so that -e Staging would create a second namespace.
func environmentFiles() (map[string]os.DirEntry, error) {
	entries, err := os.ReadDir(".")
	files := map[string]os.DirEntry{}
	for _, entry := range entries {
		name, hasSuffix := strings.CutSuffix(entry.Name(), environmentSuffix)
		isHidden := strings.HasPrefix(entry.Name(), ".") // such as .env, which has secrets
		if hasSuffix && !isHidden {
			files[name] = entry
		}
	}
	return files, err
}

// Hint returns advice for a command that has failed, if one of the values of its --env names an environment. Otherwise
// it returns "". It spells the flag out, because the -e of caddy run prints all variables.
func (e *Environment) Hint(envNames []string) string {
	files, _ := environmentFiles() // an unreadable directory gives no hint
	for _, name := range envNames {
		if _, found := files[name]; found && !e.IsSelected() {
			return fmt.Sprintf(
				"--env names a variable; for the environment, use --environment %s, "+
					"which makes all values of %[1]s.env public", name,
			)
		}
	}
	return ""
}

// AdviceFor returns how to give a value to a variable that has none, if an environment has it and none is selected.
// Otherwise it returns "".
func (e *Environment) AdviceFor(variable string) string {
	if e.IsSelected() {
		return ""
	}

	var choices []string
	files, _ := environmentFiles() // an unreadable directory gives no advice
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if files[name].Type().IsRegular() && definesVariable(files[name].Name(), variable) {
			choices = append(choices, "-e "+name)
		}
	}
	if choices == nil {
		return ""
	}
	return "select an environment with " + strings.Join(choices, " or ")
}

// definesVariable reports whether an env file can be read, and has a variable.
func definesVariable(file, variable string) bool {
	found := false
	_, err := envfile.Load([]string{file}, func(name, _ string) error {
		found = found || name == variable
		return nil
	})
	return found && err == nil
}
