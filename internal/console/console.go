// Package console serves the web page on which people watch and change a gateway. Its sources are in app, and are
// compiled at the first request. The page uses the admin API like any other client: this package serves files, and
// knows nothing of what is stored.
//
// In app, views has a file for each view, and shell.ts lists them. forms builds the forms for resources from the
// registry, and shared has what several of them need. Elements are created with shared/dom.ts, so that text is never
// interpreted as HTML.
package console

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"strings"
	"sync"
	"time"
)

// IndexPage is the name of the page itself. The other files are below /dgate/console/.
const IndexPage = "index.html"

// contentTypes has the Content-Type of each file.
var contentTypes = map[string]string{
	IndexPage: "text/html; charset=utf-8", "app.js": "text/javascript; charset=utf-8",
	"app.css": "text/css; charset=utf-8",
}

// contentPolicy lets the page use its own files and the API of its origin, and nothing else. With Trusted Types, the
// browser also refuses to turn any text into HTML.
const contentPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// file is a compiled file, ready to be served.
type file struct {
	plain, gzip []byte
	etag        string
}

// compiledFiles compiles and compresses the files once, at the first request.
var compiledFiles = sync.OnceValues(func() (map[string]file, error) {
	contentByName, err := compileSources()
	if err != nil {
		return nil, err
	}

	files := map[string]file{}
	for name, data := range contentByName {
		var compressed bytes.Buffer
		w, _ := gzip.NewWriterLevel(&compressed, gzip.BestCompression) // the level is valid
		if _, err := w.Write(data); err != nil {
			return nil, err
		}
		if err := w.Close(); err != nil {
			return nil, err
		}

		sum := sha256.Sum256(data)
		files[name] = file{plain: data, gzip: compressed.Bytes(), etag: hex.EncodeToString(sum[:12])}
	}
	return files, nil
})

// WantsPage reports whether a request comes from a browser that opens the page. Programs do not ask for HTML.
func WantsPage(r *http.Request) bool { return strings.Contains(r.Header.Get("Accept"), "text/html") }

// Serve responds with the named file.
func Serve(w http.ResponseWriter, r *http.Request, name string) error {
	files, err := compiledFiles()
	if err != nil {
		return err
	}

	f := files[name]
	header := w.Header()
	header.Set("Content-Type", contentTypes[name])
	header.Set("Content-Security-Policy", contentPolicy)
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Referrer-Policy", "same-origin") // Caddy's admin endpoint wants to know where requests come from
	header.Set("Cache-Control", "no-cache")      // the browser revalidates each time
	header.Add("Vary", "Accept, Accept-Encoding")

	data := f.plain
	tag := f.etag
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		data = f.gzip
		tag = f.etag + "-gzip"
		header.Set("Content-Encoding", "gzip")
	}

	header.Set("ETag", `"`+tag+`"`)
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(data)) // no modification time
	return nil
}
