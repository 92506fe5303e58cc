package llm

import (
	"cmp"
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
	kind := errorKind{anthropicType: invalidRequest, openAIType: invalidRequest}
	if status >= http.StatusInternalServerError {
		kind = errorKind{anthropicType: "api_error", openAIType: "server_error"}
	}
	kind = cmp.Or(errorKinds[status], kind)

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
		body = map[string]any{"type": "error", "error": map[string]any{"type": kind.anthropicType, "message": message}}
	} else {
		detail := map[string]any{"message": message, "type": kind.openAIType, "param": nil, "code": nil}
		if kind.openAICode != "" {
			detail["code"] = kind.openAICode
		}
		body = map[string]any{"error": detail}
	}

	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) //nolint:errchkjson  // fails only if the client has left
}
