package fetch

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/lib/text"
)

// locationEscaper escapes the Location of a redirect for net/http, which parses it even if it does not follow it. The
// original stays under the key originalLocationKey until exchange.do restores it.
type locationEscaper struct{ http.RoundTripper }

const originalLocationKey = ":location"

func (t locationEscaper) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(r)
	if err == nil && resp.StatusCode/100 == 3 && strings.Contains(resp.Header.Get("Location"), "%") {
		resp.Header[originalLocationKey] = resp.Header["Location"]
		resp.Header.Set("Location", escapeReference(resp.Header.Get("Location")))
	}
	return resp, err
}

// prepareRedirect prepares the next request of a redirect according to
// https://fetch.spec.whatwg.org/#http-redirect-fetch. The default behavior of net/http differs from that standard: it
// changes the method in more cases, sends credentials to other ports, and puts the whole URL in Referer.
func prepareRedirect(req *http.Request, via []*http.Request) error {
	if len(via) > maxRedirects {
		return js.Errorf("stopped after 20 redirects")
	}

	req.URL.RawQuery = text.PercentEncode(req.URL.RawQuery, `"<>`) // net/http would send even spaces unescaped
	previous := via[len(via)-1]
	req.Header = previous.Header.Clone() //nolint:gosec // cross-origin credentials are removed below

	if !sameOrigin(previous.URL, req.URL) {
		for _, name := range [...]string{"Authorization", "Proxy-Authorization", "Cookie"} {
			delete(req.Header, name)
		}
	}

	if redirectsToGET(previous.Method, req.Response.StatusCode) {
		changeToGET(req)
		return nil
	}
	req.Method = previous.Method
	return resendBody(req, previous)
}

// redirectsToGET reports whether a redirect with a status turns a request with another method into a GET.
func redirectsToGET(method string, status int) bool {
	switch status {
	case http.StatusMovedPermanently, http.StatusFound:
		return method == http.MethodPost
	case http.StatusSeeOther:
		return method != "" && method != http.MethodGet && method != http.MethodHead
	}
	return false
}

// changeToGET makes req a GET, without the body and the headers that describe it.
func changeToGET(req *http.Request) {
	req.Method = http.MethodGet
	req.Body = nil
	req.GetBody = nil
	req.ContentLength = 0
	for _, name := range [...]string{"Content-Encoding", "Content-Language", "Content-Location", "Content-Type"} {
		delete(req.Header, name)
	}
}

// resendBody gives req the body of the previous request, if any. net/http does that itself only in some cases.
func resendBody(req, previous *http.Request) error {
	if req.Body != nil || previous.Body == nil || previous.Body == http.NoBody {
		return nil
	}
	if previous.GetBody == nil {
		return js.Errorf("a redirect cannot be followed with a body that is a stream")
	}

	body, err := previous.GetBody()
	req.Body = body
	req.GetBody = previous.GetBody
	req.ContentLength = previous.ContentLength
	return err
}

func sameOrigin(a, b *url.URL) bool {
	return a.Scheme == b.Scheme && strings.EqualFold(a.Hostname(), b.Hostname()) && port(a) == port(b)
}

// port returns the port of u, or the default port of its scheme.
func port(u *url.URL) string {
	switch {
	case u.Port() != "":
		return u.Port()
	case u.Scheme == "https":
		return "443"
	}
	return "80"
}
