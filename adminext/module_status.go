package adminext

import (
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/adminapi/dgateapp"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
)

// listModuleStatuses describes the modules in use, in the namespaces that the caller may access.
func listModuleStatuses(c *call) (*reply, error) {
	statuses := []*gateway.ModuleStatus{}
	if app, ok := c.app.(dgateapp.GatewayHolder); ok {
		statuses = app.Gateway().ModuleStatuses(c.r.Context(), c.rights.coversNamespace)
	}
	return dataReply(http.StatusOK, statuses), nil
}
