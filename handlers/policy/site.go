package policy

import (
	"reflect"

	"github.com/caddyserver/caddy/v2"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// LogWarnings logs the warnings about the options of a site's handler. Call it at the start of Provision. A nil Env
// counts as a site's. For resources it does nothing: their warnings go to the client that stores them.
func (e *Env) LogWarnings(ctx caddy.Context, handler Handler) {
	if e != nil && !e.Site {
		return
	}

	// A step would be refused for these numbers. A site's JSON no longer shows whether the Caddyfile had a unit.
	for _, f := range options.SiteWarnings(handler) {
		ctx.Logger().Warn("this directive " + f.Message)
	}

	_, warnings := Findings(handler, LintContext{}).SplitDefects()
	for _, f := range warnings {
		ctx.Logger().Warn("this directive "+f.Message, zap.String("rule", string(f.Rule)))
	}
}

// Findings returns the warnings of a handler with their rules. Those of a plugin have the rule plugin-NAME, where NAME
// is that of its policy. Only the gateway calls Findings; a plugin implements [Linter].
func Findings(handler Handler, lintCtx LintContext) lint.Findings {
	switch h := handler.(type) {
	case lint.Linter[LintContext]: // a built-in policy
		return h.Findings(lintCtx)
	case Linter:
		return lint.FromMessages(lint.PluginRule(namesByHandlerType[reflect.TypeOf(handler)]), h.Lint(lintCtx))
	}
	return nil
}
