package caddymodule

import (
	"path/filepath"
	"reflect"

	"github.com/caddyserver/caddy/v2"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/js/npm"
)

// runningApp returns the app of the configuration that is in effect, or nil.
func runningApp() *App {
	app, _ := caddy.ActiveContext().AppIfConfigured("dgate") // fails before the first configuration starts
	running, _ := app.(*App)
	return running
}

// bundleCache returns a cache with the module bundles from the last time this node loaded its resource files.
func (a *App) bundleCache() *npm.Cache {
	cache := new(npm.Cache)
	if running := runningApp(); running != nil {
		cache = running.bundles.NextGeneration() // starts with the bundles that the running app has used
	}
	if key, err := a.storeKey(); err == nil && !key.Memory {
		cache.Dir = filepath.Join(key.Dir, "bundles")
	}
	return cache
}

// saveBundles writes the bundle cache to disk. Only a running node may call it: a command such as caddy validate may
// run as another user, and would create files that the node does not own.
func (a *App) saveBundles() {
	if err := a.bundles.Save(); err != nil {
		a.logger.Warn("failed to cache the bundles of modules; the next start bundles them again", zap.Error(err))
	}
}

// reloadChangesValidationOptions reports whether this is a reload that changes limits, env, directives or sockets.
// These options affect which resources are valid.
func (a *App) reloadChangesValidationOptions() bool {
	old := runningApp()
	if old == nil {
		return false
	}
	return !reflect.DeepEqual(
		[]any{old.Limits, old.Env, old.Directives, old.Sockets}, []any{a.Limits, a.Env, a.Directives, a.Sockets},
	)
}
