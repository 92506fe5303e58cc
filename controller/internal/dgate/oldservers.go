package dgate

import "strings"

// The controller must work with older servers, which say some things only in their messages. The functions in this file
// search those messages. Their texts are those of released versions, so they must not follow a rewording in the server.

// remedyFromMessage returns the advice to use identityHeaders at the end of a finding's message, or "". Servers up to
// 0.7.0 do not send the field remedy.
func remedyFromMessage(message string) string {
	start := strings.Index(message, "add it to identityHeaders")
	if start < 0 {
		return ""
	}
	return message[start:]
}
