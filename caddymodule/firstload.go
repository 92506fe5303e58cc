package caddymodule

import (
	"context"

	"github.com/dgate-io/caddy-dgate/handlers"
)

// FirstLoadDone implements [handlers.App]. After a start, requests are held back until the resource files have
// been loaded for the first time, because they would match no route.
func (a *App) FirstLoadDone() <-chan struct{} {
	if len(a.fileResources) == 0 {
		return nil
	}
	return a.node.FirstLoad.Done()
}

// releaseRequestsIfRoutable stops holding back requests if the node already has routes, or expects none from files.
// Storing the files needs a leader, and the existing routes must be served without one.
func (a *App) releaseRequestsIfRoutable() {
	if len(a.fileResources) == 0 || a.hasRoutes() {
		a.node.FirstLoad.End()
	}
}

func (a *App) hasRoutes() bool {
	table := a.node.Gateway.Table()
	if table == nil {
		return false
	}

	for _, namespace := range table.Namespaces {
		if len(namespace.Routes) > 0 {
			return true
		}
	}
	return false
}

// finishFileLoad is called when the resource files have been stored, skipped or rejected, and Caddy keeps running.
// It stops holding back requests, and checks the sites against the new routes and domains.
func (a *App) finishFileLoad(ctx context.Context) {
	// If another node has stored the same files, this one has written nothing, and so has not waited for its table.
	if db := a.node.Store.DB(); db != nil {
		// Wait until the routing table reflects the latest change. A wait for the applied index might never end,
		// because a command that changes no resource yields no table. The gateway itself reports a table that does not
		// compile.
		_ = a.node.Gateway.WaitUntilLive(ctx, db.Changelog().LatestIndex)
	}
	if ctx.Err() != nil {
		return
	}

	a.node.FirstLoad.End()
	handlers.WarnOfOpenSites(a.ctx, a.logger)
	a.warnOfMissingOnDemand()
}
