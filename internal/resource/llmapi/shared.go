package llmapi

import (
	"net/http"
	"regexp"
	"slices"
	"strings"
)

// sharedCollections are what providers store for a whole account. No call to a model creates their members, so the
// gateway cannot know who owns one.
var sharedCollections = []string{
	"agents", "assistants", "batch", "batches", "batchpredictionjobs", "cachedcontents", "corpora", "datasets",
	"environments", "evals", "files", "filesearchstores", "fine-tunes", "fine_tuning", "libraries", "memory_stores",
	"sessions", "skills", "threads", "tunedmodels", "uploads", "vaults", "vector_stores",
}

// privateCollections have members whose IDs only their creator learns, unless the collection is listed.
var privateCollections = []string{"containers", "conversations", "videos"}

// versionSegment matches the start of a segment such as v1 or v1beta.
var versionSegment = regexp.MustCompile(`^v\d`)

// IsSharedData reports whether a request with this method and decoded path lists, reads or changes what all clients of
// a provider's account share, such as files and batches.
func IsSharedData(method, path string) bool {
	segments := Segments(path)
	if len(segments) == 0 || method == http.MethodOptions {
		return false
	}

	// A call to a model may lie below any name. The exception adds a message to a thread of OpenAI's assistants.
	last := len(segments) - 1
	if method == http.MethodPost && kindsOfPOSTRequests[segments[last]] != Other {
		return last >= 2 && segments[last-2] == "threads" && !versionSegment.MatchString(segments[last-1])
	}
	callsTunedModel := method == http.MethodPost && strings.HasSuffix(segments[last], "generatecontent")
	if segments[last] == "models" || callsTunedModel {
		return false
	}

	// What precedes the version is a prefix, as in /agents/v1/models/small.
	start := slices.IndexFunc(segments[:last], versionSegment.MatchString) + 1
	for i := start; i <= last; i++ {
		name, _, _ := strings.Cut(segments[i], ":") // Google appends actions, as in files:register
		switch {
		case name == "models": // the rest is a model's name
			return false
		case name == "realtime": // its sessions are short-lived tokens, not stored data
			return false
		case slices.Contains(privateCollections, name):
			return i == last && method != http.MethodPost
		case slices.Contains(sharedCollections, name):
			return true
		}
	}
	return false
}
