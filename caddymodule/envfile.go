package caddymodule

import (
	"maps"
	"os"
	"slices"
	"strings"
	"sync"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/lib/text/envfile"
)

// misreadVariables returns the variables to which Caddy has given a wrong value from a file of --envfile. Caddy reads
// those files only when it starts, so a later correction of them must not count.
var misreadVariables = sync.OnceValue(func() envfile.Faults { //nolint:gochecknoglobals // it outlives configurations
	return findMisreadVariables(os.Args)
})

// findMisreadVariables does the work of [misreadVariables]. args is Caddy's command line.
func findMisreadVariables(args []string) envfile.Faults {
	ignoreValue := func(_, _ string) error { return nil }
	faults, _ := envfile.Load(envFilesIn(args), ignoreValue) // Caddy has accepted the files
	maps.DeleteFunc(faults, func(name string, fault *envfile.LineError) bool {
		value, isSet := os.LookupEnv(name) //nolint:forbidigo // a value from the shell takes precedence over the file
		return !isSet || !fault.IsMisreadAs(value)
	})
	return faults
}

// logMisreadVariables logs an error for each of [misreadVariables], because the Caddyfile and modules may use them.
// Refusing them would keep a node from starting that has always run with them.
func (a *App) logMisreadVariables() {
	faults := misreadVariables()
	for _, name := range slices.Sorted(maps.Keys(faults)) {
		a.logger.Error("an environment variable has a wrong value", zap.Error(faults[name]))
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
