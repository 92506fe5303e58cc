package adminclient

import (
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
)

// ProxyHandler returns a handler that proxies requests under /dgate to the server. It adds the client's credentials
// unless a request has its own. It removes the headers by which the server detects cross-site requests, so the caller
// must itself ensure that requests come from its own page.
func (c *Client) ProxyHandler(errorLog *log.Logger) http.Handler {
	return &httputil.ReverseProxy{
		Transport:     c.withOriginIfNeeded(c.http.Transport),
		FlushInterval: -1, // flush after each write
		ErrorLog:      errorLog,
		Rewrite:       c.rewriteForServer,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, c.withConnectionHint(err).Error(), http.StatusBadGateway)
		},
	}
}

// rewriteForServer sets the URL and the headers of a request that [Client.ProxyHandler] forwards.
func (c *Client) rewriteForServer(r *httputil.ProxyRequest) {
	// The server's own base path takes the place of /dgate.
	base := c.address.base
	escapedPath := base.EscapedPath() + strings.TrimPrefix(r.In.URL.EscapedPath(), defaultAdminPath)
	r.Out.URL = &url.URL{Scheme: base.Scheme, Host: base.Host, RawQuery: r.In.URL.RawQuery}
	if plain, err := url.PathUnescape(escapedPath); err == nil {
		r.Out.URL.Path = plain
		r.Out.URL.RawPath = escapedPath
	}
	r.Out.Host = r.Out.URL.Host

	// These are the headers by which the server would see a cross-site request from a browser.
	for name := range r.Out.Header {
		if name == "Origin" || name == "Referer" || name == "Cookie" || strings.HasPrefix(name, "Sec-") {
			r.Out.Header.Del(name)
		}
	}

	if r.Out.Header.Get("Authorization") == "" {
		c.addCredentials(r.Out)
	}
}
