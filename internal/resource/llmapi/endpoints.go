// Package llmapi classifies the endpoints of language model providers, for the policy llm. Providers have different
// prefixes, so the end of a path identifies an endpoint.
package llmapi

import (
	"net/http"
	"slices"
	"strings"
)

// Kind is what an endpoint does.
type Kind int

// The kinds of endpoints.
const (
	Other          Kind = iota // unknown; it may read or change what the provider stores
	Generates                  // uses input and output tokens
	Renders                    // like Generates, but the output is audio or images
	Transcribes                // like Generates, but the input is audio
	Embeds                     // uses only input tokens
	UsuallyFree                // uses no tokens unless it reports some; counting tokens is an example
	ListsModels                // lists the models, or describes one
	AccessesStored             // lists, reads, changes or deletes stored completions or responses
)

// kindsOfPOSTRequests has the kinds of POST requests, by the last segment of the path.
var kindsOfPOSTRequests = map[string]Kind{
	"completions":    Generates,
	"responses":      Generates,
	"compact":        Generates,
	"messages":       Generates,
	"chat":           Generates,
	"generate":       Generates,
	"interactions":   Generates,
	"generations":    Renders,
	"speech":         Renders,
	"edits":          Renders,
	"variations":     Renders,
	"transcriptions": Transcribes,
	"translations":   Transcribes,
	"embeddings":     Embeds,
	"embed":          Embeds,
	"rerank":         Embeds,
	"count_tokens":   UsuallyFree,
	"input_tokens":   UsuallyFree,
	"tokenize":       UsuallyFree,
	"detokenize":     UsuallyFree,
	"moderations":    UsuallyFree,
	"show":           UsuallyFree,
}

// Segments splits a decoded path as the most lenient server would: in lower case, and without path parameters.
func Segments(path string) []string {
	segments := strings.FieldsFunc(strings.ToLower(path), func(c rune) bool { return c == '/' || c == '\\' })
	for i := range segments {
		segments[i], _, _ = strings.Cut(segments[i], ";")
	}
	return segments
}

// KindOf classifies a request by its method and decoded path.
func KindOf(method, path string) Kind {
	segments := Segments(path)
	if len(segments) == 0 || method == http.MethodOptions {
		return Other
	}

	last := segments[len(segments)-1]
	isRead := method == http.MethodGet || method == http.MethodHead
	isStoredCollection := func(s string) bool { return s == "completions" || s == "responses" || s == "interactions" }
	switch {
	case method == http.MethodPost && kindsOfPOSTRequests[last] != Other:
		return kindsOfPOSTRequests[last]
	case isRead && last == "models":
		return ListsModels
	case slices.ContainsFunc(segments, isStoredCollection):
		return AccessesStored
	case isRead && slices.Contains(segments, "models"):
		return ListsModels
	case method == http.MethodDelete && (slices.Contains(segments, "models") || last == "delete"):
		// This deletes a fine-tuned model, or one of Ollama's.
		return AccessesStored
	}
	return Other
}
