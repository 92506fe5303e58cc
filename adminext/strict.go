package adminext

import "github.com/dgate-io/caddy-dgate/internal/change"

// readStrict parses the "strict" query parameter, which turns warnings into errors. A response header confirms strict
// mode, because older servers ignore the parameter.
func (c *call) readStrict() (err error) {
	if c.strict, err = c.flag("strict"); c.strict {
		c.r = c.r.WithContext(change.Strict(c.r.Context()))
		c.w.Header().Set("X-DGate-Strict", "true")
	}
	return err
}
