package model

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// alwaysStale makes every hit start a background revalidation.
const alwaysStale = "max-age=0, stale-while-revalidate=600"

// cachingUpstreams are the ways to respond when the subject is the cache.
var cachingUpstreams = []string{
	"max-age=600", "max-age=600", "max-age=600", "", "public, max-age=600", "no-cache", "cookie", "cdn", alwaysStale,
}

// serveUpstream never changes: but for X-Page and RateLimit, a response follows from the request.
func (s *system) serveUpstream(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	s.mu.Lock()
	s.pages = append(s.pages, page{
		r.Header.Get("X-Request"), r.FormValue("route"), r.URL.EscapedPath(), r.Header.Clone(),
	})

	h.Set("X-Page", strconv.Itoa(len(s.pages)-1))
	s.mu.Unlock()
	body := fmt.Sprintln(r.FormValue("route"), r.URL.EscapedPath(), r.Header["X-Variant"])
	respond := r.FormValue("respond")
	if !strings.HasPrefix(respond, "public") {
		body += fmt.Sprintln(verifiedValues(r, "X-User"), verifiedValues(r, "X-Uid"), r.Header["X-Seen"])
	}

	switch respond {
	case "hang up":
		panic(http.ErrAbortHandler)
	case "stream":
		h.Set("Content-Type", "text/event-stream")
		fmt.Fprint(w, "data: open\n\n")
		if http.NewResponseController(w).Flush() == nil && r.Method != http.MethodHead {
			<-r.Context().Done()
		}
		return

	case "cookie":
		h.Set("Set-Cookie", "cart=1")
	case "cdn":
		h.Set("Cache-Control", "no-store")
		h.Set("Cdn-Cache-Control", "max-age=600")

	case "":
	default:
		h.Set("Cache-Control", respond)
	}

	if location := r.Header.Get("X-Location"); location != "" {
		h.Set("Location", location)
	}
	h.Set("Ratelimit", `"upstream";r=`+h.Get("X-Page"))
	h.Set("Vary", "X-Variant")
	h.Set("X-Frame-Options", "SAMEORIGIN")
	h.Set("Access-Control-Allow-Origin", "https://upstream.test")
	h.Set("Accept-Ranges", "bytes")
	h.Set("Etag", fmt.Sprintf(`"%.8x"`, sha256.Sum256([]byte(body))))
	http.ServeContent(keepsCacheControl{w, h["Cache-Control"]}, r, "page.txt", time.Time{}, strings.NewReader(body))
}

// verifiedValues returns an identity header without the client's own value. Whether that arrives depends on the steps
// of other routes, so a response that showed it would need Vary.
func verifiedValues(r *http.Request, name string) []string {
	return slices.DeleteFunc(slices.Clone(r.Header[name]), func(value string) bool { return value == forged })
}

// keepsCacheControl sends the Cache-Control of a page also with errors such as 416, as many servers do.
type keepsCacheControl struct {
	http.ResponseWriter
	values []string
}

func (w keepsCacheControl) WriteHeader(status int) {
	w.Header()["Cache-Control"] = w.values
	w.ResponseWriter.WriteHeader(status)
}
