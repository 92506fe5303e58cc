// Package llmapi classifies the endpoints of language model providers, for the policy llm and for the checks of its
// routes. Providers have different prefixes, so the end of a path identifies an endpoint.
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
	Other       Kind = iota // unknown; it may read or change what the provider stores
	Generates               // uses input and output tokens
	Renders                 // the same, but the output is audio or images
	Transcribes             // the same as Generates, but the input is audio
	Embeds                  // uses only input tokens
	Counts                  // uses no tokens unless it reports some, such as counting them
	Models                  // lists the models, or describes one
	Stored                  // lists, reads, changes or deletes stored completions or responses
)

// posts has the kinds of POST requests, by the last segment of the path.
var posts = map[string]Kind{
	"completions": Generates, "responses": Generates, "compact": Generates, "messages": Generates, "chat": Generates,
	"generate": Generates, "interactions": Generates, "generations": Renders, "speech": Renders,
	"edits": Renders, "variations": Renders, "transcriptions": Transcribes, "translations": Transcribes,
	"embeddings": Embeds, "embed": Embeds, "rerank": Embeds,
	"count_tokens": Counts, "input_tokens": Counts, "tokenize": Counts, "detokenize": Counts, "moderations": Counts,
	"show": Counts,
}

// Segments splits a decoded path as the most lenient server would: in lower case, and without path parameters.
func Segments(path string) []string {
	all := strings.FieldsFunc(strings.ToLower(path), func(c rune) bool { return c == '/' || c == '\\' })
	for i := range all {
		all[i], _, _ = strings.Cut(all[i], ";")
	}
	return all
}

// KindOf classifies a request by its method and decoded path.
func KindOf(method, path string) Kind {
	all := Segments(path)
	if len(all) == 0 || method == http.MethodOptions {
		return Other
	}
	last := all[len(all)-1]
	reads := method == http.MethodGet || method == http.MethodHead
	switch {
	case method == http.MethodPost && posts[last] != Other:
		return posts[last]
	case reads && last == "models":
		return Models
	case slices.ContainsFunc(all, func(s string) bool {
		return s == "completions" || s == "responses" || s == "interactions"
	}):
		return Stored
	case reads && slices.Contains(all, "models"):
		return Models
	// a fine-tuned model, or Ollama's
	case method == http.MethodDelete && (slices.Contains(all, "models") || last == "delete"):
		return Stored
	}
	return Other
}
