package llmapi

import (
	"strings"
	"testing"
)

func TestIsSharedData(t *testing.T) {
	for request, want := range map[string]bool{
		"GET /v1/files":                      true,
		"GET /v1/Files;a/":                   true,
		"GET /files":                         true,
		"GET /openai/v1/files/f/content":     true,
		"GET /openai/files/v1":               true,
		"DELETE /v1/files/f":                 true,
		"POST /v1beta/files:register":        true,
		"POST /v1/batches/b/cancel":          true,
		"GET /v1/messages/batches/b/results": true,
		"POST /v1/vector_stores/s/search":    true,
		"POST /v1/threads/t/messages":        true,
		"GET /v1/fine_tuning/jobs":           true,
		"GET /v1/containers":                 true,
		"GET /v1/videos":                     true,

		"OPTIONS /v1/files":                          false,
		"GET /":                                      false,
		"GET /api/tags":                              false,
		"GET /v1/models/acme/agents":                 false,
		"GET /agents/models":                         false,
		"GET /agents/v1/models/small":                false,
		"POST /agents/chat/completions":              false,
		"POST /threads/v1/messages":                  false,
		"POST /v1/realtime/sessions":                 false,
		"POST /v1beta/tunedModels/m:generateContent": false,
		"POST /v1/videos":                            false,
		"GET /v1/videos/v/content":                   false,
		"GET /v1/conversations/c/items":              false,
		"GET /v1/containers/c/files/f/content":       false,
	} {
		method, path, _ := strings.Cut(request, " ")
		if got := IsSharedData(method, path); got != want {
			t.Errorf("IsSharedData(%s) = %t, want %t", request, got, want)
		}
	}
}
