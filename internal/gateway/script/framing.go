package script

import (
	"net/http"
	"slices"
	"strconv"

	"github.com/dgate-io/caddy-dgate/internal/hook"
)

// framing holds the headers that delimit a body. Scripts cannot change them, except by replacing the body.
type framing [len(hook.FramingHeaders)][]string

func framingOf(h http.Header) (f framing) {
	for i, name := range hook.FramingHeaders {
		f[i] = slices.Clip(h[name])
	}
	return f
}

// restore undoes a hook's changes to the framing headers in h. If the hook has replaced the body of res, the headers
// describe the new body instead.
func (f framing) restore(h http.Header, res *http.Response, replaced bool) {
	for i, name := range hook.FramingHeaders {
		describesBody := name == "Content-Length" || name == "Transfer-Encoding" || name == "Trailer"
		switch {
		case replaced && describesBody, f[i] == nil:
			delete(h, name)
		default:
			h[name] = f[i]
		}
	}

	hasNewBody := replaced && res.StatusCode != http.StatusNoContent && res.StatusCode != http.StatusNotModified
	if hasNewBody && res.ContentLength >= 0 {
		h["Content-Length"] = []string{strconv.FormatInt(res.ContentLength, 10)}
	}
}
