// Package siteslip applies the rules of [lint.Slip] to the directives of sites, which no store compares with an earlier
// version. The slips of the configuration that Caddy starts with count as unchanged, and a reload must add none.
package siteslip

import (
	"errors"
	"fmt"
	"net/http"
	"sync"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// presentAtStart has a [directiveSlip] for each slip of the first configuration with sites.
var presentAtStart sync.Map //nolint:gochecknoglobals // it must outlive configurations

type directiveSlip struct {
	module  caddy.ModuleID
	message string
}

// Directive is the handler of a policy that sites can use.
type Directive interface {
	policy.Handler
	caddy.Module
}

// Check returns an error if a reload adds a slip to a site's handler. Otherwise it logs the slips, and closed is the
// error for all requests if one of them is a [lint.OpenGuard]. A nil env counts as a site's. For a step, Check does
// nothing.
func Check(ctx caddy.Context, env *policy.Env, handler Directive) (closed, refused error) {
	if env != nil && !env.Site {
		return nil, nil
	}

	slips, _ := policy.Findings(handler, policy.LintContext{}).SplitSlips()
	for _, slip := range slips {
		key := directiveSlip{module: handler.CaddyModule().ID, message: slip.Message}
		if _, isOld := presentAtStart.Load(key); !isOld && servesSites() {
			return nil, errors.New("this directive " + slip.Message)
		}
		presentAtStart.Store(key, true)

		if slip.Rule != lint.OpenGuard {
			ctx.Logger().Error("this directive " + slip.Message)
			continue
		}
		ctx.Logger().Error("this directive responds with 503 until it is corrected: it " + slip.Message)
		closed = caddyhttp.Error(http.StatusServiceUnavailable, fmt.Errorf("%s %s", key.module.Name(), slip.Message))
	}
	return closed, nil
}

// servesSites reports whether Caddy runs a configuration with sites, which the one being provisioned would replace.
func servesSites() bool {
	_, err := caddy.ActiveContext().AppIfConfigured("http")
	return err == nil
}
