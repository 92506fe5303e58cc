package adminext

import "github.com/dgate-io/caddy-dgate/internal/change"

// readStrict makes warnings fail the request's change if the query has strict=true. The response confirms
// it, because older servers ignore the parameter.
func (c *call) readStrict() (err error) {
	if c.strict, err = c.flag("strict"); c.strict {
		c.r = c.r.WithContext(change.Strict(c.r.Context()))
		c.w.Header().Set("X-DGate-Strict", "true")
	}
	return err
}
