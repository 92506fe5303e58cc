package handlers

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/internal/site"
	"github.com/dgate-io/caddy-dgate/handlers/internal/sitedefect"
	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/lib/watch"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

func init() { caddy.RegisterModule(new(Script)) }

// Script runs a module's hooks around the following handlers. `requestModifier` runs before them and may respond
// early. `requestHandler` replaces them. `responseModifier` runs when they write the response header; the body is
// buffered, within limits, only if the hook reads it, and never for server-sent events. `errorHandler` may respond
// when a handler returns an error or another hook fails. A failed hook ends the request with status 500, and later
// handlers do not run.
//
// The placeholder `{http.dgate.module}` and the access log's `dgate` object contain the name of the first module.
type Script struct {
	// The modules. The first exports the hooks and can import the others. The Caddyfile adapter embeds the files here,
	// so that a reload detects edits.
	Modules []ScriptModule `json:"modules,omitempty"`

	// Files to load instead of `modules`. They are read when the configuration is loaded and, with `watch`, whenever
	// they change.
	Files []string `json:"files,omitempty"`

	// Apply file changes without a reload, for development. If a changed file fails to load, the error is logged and
	// the previous version keeps running.
	Watch bool `json:"watch,omitempty"`

	// The namespace of the modules' documents, secrets and cached values. Default: `default`.
	Namespace string `json:"namespace,omitempty"`

	// The API of the hooks: 2027 has standard `Headers`, and 2026 is the original DGate's. Default: 2027.
	Edition int `json:"edition,omitempty"`

	// Resource limits for the modules. Unset limits are inherited from the dgate app.
	Limits *Limits `json:"limits,omitempty"`

	logger *zap.Logger
	events *event.Log // nil unless the files are watched on a node
	debug  bool
	app    App
	site   *script.Site
	watch  *watch.Watch // nil without Watch

	placeInSite func() *site.Place
}

// watchInterval is how often files are polled.
const watchInterval = 250 * time.Millisecond

// CaddyModule implements [caddy.Module].
func (*Script) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "http.handlers.dgate_js", New: func() caddy.Module { return new(Script) }}
}

// Provision implements [caddy.Provisioner]. A module that fails to load fails the configuration.
func (h *Script) Provision(ctx caddy.Context) error {
	h.logger = ctx.Logger()
	h.debug = request.LogsAtDebugLevel(h.logger)

	app, err := ctx.App("dgate")
	if err != nil {
		return fmt.Errorf("dgate app: %w", err)
	}
	if err := h.validateOptions(); err != nil {
		return err
	}
	h.app = app.(App)
	h.app.PrepareServer(ctx)
	h.placeInSite = site.PlaceFinder(ctx, h)

	// A stamp identifies one version of a file. The watcher compares later stamps with these to detect edits.
	stamps := watch.StampsOf(h.Files) // before reading, so that no change is missed
	modules, err := h.readModules()
	if err != nil {
		return err
	}
	if h.site, err = h.app.Site(ctx, modules, h.Namespace, h.Limits); err != nil {
		return err
	}
	if defect, found := h.site.OpenGuard(); found {
		defect.Message = "has a guard that admits everyone: " + defect.Message
		if err := sitedefect.RefuseIfNew(h, defect); err != nil {
			return err
		}
	}

	if h.Watch {
		if node, ok := app.(event.LogHolder); ok {
			h.events = node.Events()
		}
		h.watch = watch.Start(watchInterval, stamps, func() []watch.Stamp { return watch.StampsOf(h.Files) }, h.reload)
	}
	return nil
}

// validateOptions checks that the modules have exactly one source, and validates the other options.
func (h *Script) validateOptions() error {
	switch {
	case len(h.Modules) == 0 && len(h.Files) == 0:
		return errors.New("modules or files is required")
	case len(h.Modules) > 0 && len(h.Files) > 0:
		return errors.New("set either modules or files, not both")
	case h.Watch && len(h.Files) == 0:
		return errors.New("watch requires files")
	}

	if err := options.CheckNamespace(h.Namespace); err != nil {
		return err
	}
	return errors.Join(resource.CheckEdition(h.Edition), h.Limits.Check())
}

// readModules returns the embedded modules, or loads them from the files.
func (h *Script) readModules() ([]*resource.Module, error) {
	if len(h.Files) == 0 {
		return toModuleResources(h.Modules, h.Edition)
	}
	modules, err := readScriptFiles(h.Files)
	if err != nil {
		return nil, err
	}
	return toModuleResources(modules, h.Edition)
}

// reload loads the watched files after they have changed. If that fails, the previous version keeps running.
func (h *Script) reload(ctx context.Context) {
	modules, err := h.readModules()
	if err == nil {
		err = h.site.Replace(ctx, modules)
	}
	h.recordReload(ctx, modules, err)

	switch {
	case ctx.Err() != nil: // the handler has been unloaded
	case err != nil:
		h.logger.Error(
			"cannot load the changed files; keeping the previous version",
			zap.Strings("files", h.Files),
			zap.Error(err),
		)
	default:
		h.logger.Info("reloaded the changed files", zap.Strings("files", h.Files))
	}
}

// recordReload records in the event log whether the changed files have loaded. A failure is cleared when ctx is done,
// because the files are no longer watched then.
func (h *Script) recordReload(ctx context.Context, modules []*resource.Module, err error) {
	if h.events == nil || ctx.Err() != nil {
		return
	}
	if scriptErr, ok := errors.AsType[*js.Error](err); ok {
		err = errors.New(script.SafeReason(scriptErr, modules))
	}
	h.events.RecordResult(
		event.Subject{Task: "dgate_js", Name: h.Files[0]},
		err,
		func() bool { return ctx.Err() == nil },
	)
}

// Cleanup implements [caddy.CleanerUpper]. Requests in flight finish with their modules.
func (h *Script) Cleanup() error {
	if h.watch != nil {
		h.watch.Stop()
	}
	if h.site != nil {
		h.site.Close()
	}
	return nil
}

// ServeHTTP implements [caddyhttp.MiddlewareHandler].
func (h *Script) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	request.Normalize(r)
	restoreIfMatch(h.placeInSite, r)
	request.TakeCanaryToken(r, h.app.Gateway().Table())

	state := request.StateOf(r)
	if state.Enter() {
		defer state.Leave()
	}

	// GuardUpload takes over an HTTP/1 request body that is still arriving, and returns nil for other requests.
	// ReplaceIfBodyTimeout below accepts a nil receiver.
	const runsModules = true
	upload := request.GuardUpload(w, r, runsModules)
	if upload != nil {
		w = upload
		defer upload.End()
	}

	// If the response is partial, responseModifier may need the whole one too, so next may be called more than once.
	if httpmsg.MayGetPartialResponse(r) {
		next = request.RepeatableHandler(r, next)
	}

	serveNext := func(w http.ResponseWriter, r *http.Request) error {
		return request.AsStatusError(next.ServeHTTP(w, r))
	}
	err := h.site.Serve(w, r, request.ClientIP(r), &state.Record, serveNext)
	if err == nil {
		return nil
	}

	if !request.IsFromNextHandler(err) {
		state.SetIDHeader(w.Header())
	}
	return request.ToCaddyError(w, upload.ReplaceIfBodyTimeout(err), h.debug)
}

var (
	_ caddy.Provisioner           = (*Script)(nil)
	_ caddy.CleanerUpper          = (*Script)(nil)
	_ caddyhttp.MiddlewareHandler = (*Script)(nil)
)
