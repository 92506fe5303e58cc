package adminext

import (
	"net/http"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/console"
)

// serveRoot handles GET /dgate/. It serves the web console to browsers, and a plain-text banner to other clients.
func serveRoot(c *call) (*reply, error) {
	if !console.WantsPage(c.r) {
		c.w.Header().Add("Vary", "Accept")
		if err := c.openStoreAndCatchUp(); err != nil {
			return nil, err
		}
		return serveBanner(c)
	}

	if !strings.HasSuffix(c.r.URL.Path, "/") { // redirect to /dgate/, so that the page's relative asset URLs resolve
		rep := emptyReply(http.StatusPermanentRedirect)
		rep.header.Set("Location", pathPrefix+"/")
		return rep, nil
	}
	return &reply{alreadySent: true}, console.Serve(c.w, c.r, console.IndexPage)
}

// consoleFile returns the endpoint that serves one of the console's files.
func consoleFile(name string) methods {
	return methods{
		http.MethodGet: {worksWithoutStore: true, requiredPermission: permPublic, run: func(c *call) (*reply, error) {
			return &reply{alreadySent: true}, console.Serve(c.w, c.r, name)
		}},
	}
}

// isConsolePageRequest reports whether r requests the web console's HTML page. The page can be served without
// authentication, because it contains no stored data and prompts for a token itself.
func isConsolePageRequest(r *http.Request) bool {
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
	return isRead && r.URL.EscapedPath() == "/"+pathPrefix+"/" && console.WantsPage(r)
}
