package upstream

import (
	"net/url"
	"slices"
	"strings"
)

// This file implements [Request.AppendPathOnce] and [Request.AppendQueryOnce]. It only ever drops parts of the client's
// URL, so a client cannot remove anything from the URL that a script has chosen. Both are compared in decoded form,
// because a URL object changes escapes.

// endsWithPath reports whether the escaped path chosen ends with the segments of the escaped path request.
func endsWithPath(chosen, request string) bool {
	chosen, chosenErr := url.PathUnescape(chosen)
	request, requestErr := url.PathUnescape(request)
	return chosenErr == nil && requestErr == nil && strings.HasSuffix(chosen, "/"+strings.TrimPrefix(request, "/"))
}

// withoutParamsOf returns the query request without the parameters that the query chosen has with the same value.
func withoutParamsOf(chosen, request string) string {
	if chosen == "" {
		return request
	}

	present := map[string]bool{}
	for param := range strings.SplitSeq(chosen, "&") {
		present[decodeParam(param)] = true
	}

	isPresent := func(param string) bool { return present[decodeParam(param)] }
	return strings.Join(slices.DeleteFunc(strings.Split(request, "&"), isPresent), "&")
}

// decodeParam returns the same text for all spellings of name=value.
func decodeParam(param string) string {
	if decoded, err := url.QueryUnescape(param); err == nil {
		param = decoded
	}
	return strings.TrimSuffix(param, "=")
}
