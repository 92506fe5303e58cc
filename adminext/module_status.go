package adminext

import "net/http"

// listModuleStatuses describes the modules in use, in the namespaces that the caller may access.
func listModuleStatuses(c *call) (*reply, error) {
	statuses := c.app.Gateway().ModuleStatuses(c.r.Context(), c.rights.coversNamespace)
	return dataReply(http.StatusOK, statuses), nil
}
