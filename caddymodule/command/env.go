package command

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/text/envfile"
)

// loadEnv adds the variables of files to the environment of the process.
func loadEnv(cmd *cobra.Command, files []string) error {
	_, err := variablesOf(cmd, files)
	return err
}

// variablesOf is like [loadEnv], and returns the values that the variables in the files have afterwards.
func variablesOf(cmd *cobra.Command, files []string) (map[string]string, error) {
	values := map[string]string{}
	warnings, err := envfile.Load(files, func(name, value string) error {
		err := envfile.Setenv(name, value)
		values[name] = os.Getenv(name) //nolint:forbidigo // the environment takes precedence over files
		return err
	})
	for _, warning := range warnings {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", warning)
	}
	return values, err
}
