package hook

import (
	"net/http"
	"slices"
)

// aboutBody lists the headers that become stale when a script replaces the body. Even weak validators do: they promise
// that a cached copy is equivalent, but the script may generate a different body for each client.
var aboutBody = [...]string{
	"Etag", "Last-Modified", "Content-Range", "Accept-Ranges", "Content-Md5", "Digest", "Content-Digest", "Repr-Digest",
}

// bodyFacts holds the original values of the headers that describe a response body.
type bodyFacts struct {
	length []string
	about  [len(aboutBody)][]string
}

func factsOf(h http.Header) bodyFacts {
	facts := bodyFacts{length: h["Content-Length"]}
	for i, name := range aboutBody {
		facts.about[i] = h[name]
	}
	return facts
}

// keepLength reverts a script's change to Content-Length, for an unchanged body.
func (b *bodyFacts) keepLength(h http.Header) {
	if b.length == nil {
		delete(h, "Content-Length")
	} else {
		h["Content-Length"] = b.length
	}
}

// dropStale removes the headers that describe the original body, except those that a script has changed.
func (b *bodyFacts) dropStale(h http.Header) {
	for i, name := range aboutBody {
		if said := b.about[i]; len(said) > 0 && slices.Equal(said, h[name]) {
			delete(h, name)
		}
	}
}

// dropEncoded removes the request headers that apply only to the body as the client encoded it.
func dropEncoded(h http.Header) {
	for _, name := range [...]string{"Content-Encoding", "Content-Md5", "Digest", "Content-Digest", "Repr-Digest"} {
		delete(h, name)
	}
}
