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
	app, _ := caddy.ActiveContext().AppIfConfigured("dgate") // there is none before the first start
	running, _ := app.(*App)
	return running
}

// bundleCache returns the bundles of the resource files as this node has loaded them last.
func (a *App) bundleCache() *npm.Cache {
	cache := new(npm.Cache)
	if running := runningApp(); running != nil {
		cache = running.bundles.Next()
	}
	if key, err := a.storeKey(); err == nil && !key.Memory {
		cache.Dir = filepath.Join(key.Dir, "bundles")
	}
	return cache
}

// saveBundles is for a running node only: the files of a command that another user runs would not be its own.
func (a *App) saveBundles() {
	if err := a.bundles.Save(); err != nil {
		a.logger.Warn("failed to cache the bundles of modules; the next start bundles them again", zap.Error(err))
	}
}

// changesChecks reports whether this is a reload that changes an option by which resources are accepted.
func (a *App) changesChecks() bool {
	old := runningApp()
	return old != nil && !reflect.DeepEqual([]any{old.Limits, old.Env, old.Directives}, []any{a.Limits, a.Env, a.Directives})
}
