package llm

import (
	"encoding/json"
	"net/http"
	"strconv"
)

// maxRetryAfter is the longest Retry-After, in seconds, that the providers' SDKs should wait for. Unless they are told
// not to retry, they wait however long the header says.
const maxRetryAfter = 60

// errorKind has the names that the providers give to an error.
type errorKind struct{ anthropicType, openAIType, openAICode string }

const invalidRequest = "invalid_request_error"

var errorKinds = map[int]errorKind{
	http.StatusUnauthorized:          {"authentication_error", invalidRequest, "invalid_api_key"},
	http.StatusForbidden:             {"permission_error", invalidRequest, ""},
	http.StatusNotFound:              {"not_found_error", invalidRequest, "model_not_found"},
	http.StatusRequestEntityTooLarge: {"request_too_large", invalidRequest, ""},
	http.StatusTooManyRequests:       {"rate_limit_error", "rate_limit_error", "rate_limit_exceeded"},
	http.StatusGatewayTimeout:        {"timeout_error", "server_error", ""},
}

// WriteError implements [policy.ErrorWriter]. It writes the error in the format of Anthropic or of OpenAI, whichever
// the request is for, so that their SDKs understand it.
func (*LLM) WriteError(w http.ResponseWriter, r *http.Request, status int, message string) {
	kind := errorKindOf(status)

	// Make the SDKs give up instead of waiting longer than maxRetryAfter.
	if wait, _ := strconv.Atoi(w.Header().Get("Retry-After")); wait > maxRetryAfter {
		w.Header().Set("X-Should-Retry", "false")
		if status == http.StatusTooManyRequests {
			kind.openAIType = "insufficient_quota"
			kind.openAICode = "insufficient_quota"
		}
	}

	var body map[string]any
	if isAnthropic(r) {
		body = kind.anthropicBody(message)
	} else {
		body = kind.openAIBody(message)
	}

	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) //nolint:errchkjson  // fails only if the client has left
}

func errorKindOf(status int) errorKind {
	if kind, ok := errorKinds[status]; ok {
		return kind
	}
	if status >= http.StatusInternalServerError {
		return errorKind{anthropicType: "api_error", openAIType: "server_error"}
	}
	return errorKind{anthropicType: invalidRequest, openAIType: invalidRequest}
}

func (k errorKind) anthropicBody(message string) map[string]any {
	return map[string]any{"type": "error", "error": map[string]any{"type": k.anthropicType, "message": message}}
}

func (k errorKind) openAIBody(message string) map[string]any {
	detail := map[string]any{"message": message, "type": k.openAIType, "param": nil, "code": nil}
	if k.openAICode != "" {
		detail["code"] = k.openAICode
	}
	return map[string]any{"error": detail}
}
