package adminext

import "github.com/dgate-io/caddy-dgate/internal/change"

// readStrict parses the "strict" query parameter, which turns warnings into errors. In strict mode it sets the
// X-DGate-Strict response header, so that clients can detect an older server that ignores the parameter.
func (c *call) readStrict() (err error) {
	if c.strict, err = c.flag("strict"); c.strict {
		c.r = c.r.WithContext(change.Strict(c.r.Context()))
		c.w.Header().Set("X-DGate-Strict", "true")
	}
	return err
}
