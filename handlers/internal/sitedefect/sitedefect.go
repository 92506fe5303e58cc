// Package sitedefect applies the rules of [lint.Defect] to the directives of sites, which no store compares with an
// earlier version. The defects of the configuration that Caddy starts with count as unchanged, and a reload must add
// none.
package sitedefect

import (
	"errors"
	"fmt"
	"net/http"
	"sync"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/caddycompat"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// presentAtStart has a [directiveDefect] for each defect of the first configuration with sites.
var presentAtStart sync.Map //nolint:gochecknoglobals // it must outlive configurations

type directiveDefect struct {
	module  caddy.ModuleID
	message string
}

// Directive is the handler of a policy that sites can use.
type Directive interface {
	policy.Handler
	caddy.Module
}

// Check returns an error if a reload adds a defect to a site's handler, or if Caddy lacks a field that handlers need.
// Otherwise it logs the defects, and closed is the error for all requests if one of them is a [lint.OpenGuard]. A nil
// env counts as a site's. For a step, Check does nothing.
func Check(ctx caddy.Context, env *policy.Env, handler Directive) (closed, refused error) {
	if env != nil && !env.Site {
		return nil, nil
	}

	// A site can use a directive without the dgate app, which would check this.
	if err := caddycompat.CheckFields(); err != nil {
		return nil, err
	}

	defects, _ := policy.Findings(handler, policy.LintContext{}).SplitDefects()
	for _, defect := range defects {
		if err := RefuseIfNew(handler, defect); err != nil {
			return nil, err
		}

		if defect.Rule != lint.OpenGuard {
			ctx.Logger().Error("this directive " + defect.Message)
			continue
		}
		ctx.Logger().Error("this directive responds with 503 until it is corrected: it " + defect.Message)
		name := handler.CaddyModule().ID.Name()
		closed = caddyhttp.Error(http.StatusServiceUnavailable, fmt.Errorf("%s %s", name, defect.Message))
	}
	return closed, nil
}

// RefuseIfNew returns an error if a reload adds a defect to a site's handler.
func RefuseIfNew(handler caddy.Module, defect lint.Finding) error {
	key := directiveDefect{module: handler.CaddyModule().ID, message: defect.Message}
	if _, isOld := presentAtStart.Load(key); !isOld && servesSites() {
		return errors.New("this directive " + defect.Message)
	}
	presentAtStart.Store(key, true)
	return nil
}

// servesSites reports whether Caddy runs a configuration with sites, which the one being provisioned would replace.
func servesSites() bool {
	_, err := caddy.ActiveContext().AppIfConfigured("http")
	return err == nil
}
