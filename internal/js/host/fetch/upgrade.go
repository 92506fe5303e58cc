package fetch

import "net/http"

// Upgrade sends the opening handshake of a WebSocket under the same rules as fetch. It follows no redirect. The body
// of a 101 response is the connection, which the caller must close.
func (c *Client) Upgrade(r *http.Request) (*http.Response, error) {
	if c.rules.Load().Policy == Off {
		return nil, errOff // before any DNS lookup
	}
	if _, set := r.Header["User-Agent"]; !set {
		r = r.Clone(r.Context())
		r.Header.Set("User-Agent", userAgent)
	}
	return current{c}.RoundTrip(r)
}
