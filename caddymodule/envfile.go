package caddymodule

import (
	"maps"
	"os"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/lib/text/envfile"
)

// logMisreadVariables logs an error for each variable to which Caddy has given a wrong value from a file of --envfile.
// args is Caddy's command line. Refusing the value would keep a node from starting that has always run with it.
func (a *App) logMisreadVariables(args []string) {
	ignoreValue := func(_, _ string) error { return nil }
	faults, _ := envfile.Load(envFilesIn(args), ignoreValue) // Caddy has accepted the files
	for _, name := range slices.Sorted(maps.Keys(faults)) {
		value, isSet := os.LookupEnv(name) //nolint:forbidigo // a value from the shell takes precedence over the file
		if isSet && faults[name].IsMisreadAs(value) {
			a.logger.Error("an environment variable has a wrong value", zap.Error(faults[name]))
		}
	}
}

// envFilesIn returns the values of --envfile in a command line.
func envFilesIn(args []string) (files []string) {
	for i, arg := range args {
		if value, found := strings.CutPrefix(arg, "--envfile="); found {
			files = append(files, strings.Split(value, ",")...)
		} else if i > 0 && args[i-1] == "--envfile" {
			files = append(files, strings.Split(arg, ",")...)
		}
	}
	return files
}
