package offline

import (
	"encoding/json"
	"fmt"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// RemoveHealthChecks removes them from a service whose upstreams are mocks. Active checks would send requests that
// nobody expects. Passive ones count failures by address for the whole process, so they would affect other gateways.
func RemoveHealthChecks(service *resource.Service) (err error) {
	if len(service.Proxy) == 0 {
		return nil
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(service.Proxy, &fields); err != nil {
		return fmt.Errorf("service %s: proxy: %w", service.Name, err)
	}
	delete(fields, "health_checks")
	service.Proxy, err = json.Marshal(fields)
	return err
}
