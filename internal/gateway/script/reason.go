package script

import (
	"bytes"
	"crypto/tls"
	"errors"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

var (
	errorName = regexp.MustCompile(`^(?:[A-Z][A-Za-z]{0,30})?Error(?:: |$)`)
	// engineMessage matches the engine's messages for common bugs. One of the groups is an identifier.
	engineMessage = regexp.MustCompile(
		`^(?:Cannot read property '([\w$]+)' of (?:undefined|null|undefined or null)|Object has no member '([\w$]+)'|([\w$]+) is not defined|` +
			`Value is not an object: (?:undefined|null)|Cannot convert undefined or null to object|[Uu]nexpected end of JSON input.{0,6}|` +
			`object is not iterable|atob: the string is not valid base64|The operation timed out\.)$`,
	)
	// fixedStart matches how messages begin that go on with a value.
	fixedStart = regexp.MustCompile(
		`^(?:Invalid URL|Invalid time zone specified|Value is not an object|(?:collection|document) not found): `,
	)
	// failedService matches the start of an error of service().fetch.
	failedService = regexp.MustCompile(`^service(?: |\(")([\w.-]+)(?::?|"\)\.fetch:(?: there is no service)?) `)
	// fixedCause matches how the errors of fetch end. It has no variable part, which could be data.
	fixedCause = regexp.MustCompile(`\b(?:no response(?: headers)? within (?:request|total)Timeout|` +
		`no upstreams available|(?:unexpected )?EOF|does not look like a TLS handshake|certificate signed by unknown authority)$`)
)

// Reason describes the failure of one of the modules without data of the request. A script can put
// anything into an exception, so its message is kept only as far as it is written in the source, or by the gateway.
func Reason(failed *js.Error, modules []*resource.Module) string {
	if !slices.Contains([]js.Kind{js.Throw, js.Reject, js.Panic, js.Refused}, failed.Kind) {
		return failed.Error()
	}
	name := errorName.FindString(failed.Message)
	message := failed.Message[len(name):]
	known := writtenPrefix(message, modules)
	if strings.HasSuffix(message, errEventStream.Error()) {
		known = errEventStream.Error()
	} else if own := hostMessage(failed.Err, modules); own != "" && !failedService.MatchString(message) {
		known = own
	} else if parts := engineMessage.FindStringSubmatch(message); parts != nil {
		identifier := strings.Join(parts[1:], "")
		known = message
		if writtenPrefix(identifier, modules) != identifier {
			known = strings.Replace(message, identifier, "…", 1)
		}
	} else if known != message {
		if m := failedService.FindStringSubmatch(message); m != nil && len(m[0]) > len(known) &&
			writtenPrefix(m[1], modules) == m[1] {
			known = m[0]
		}
		known = max(known, fixedStart.FindString(message)) // the longer prefix
		known += "…" + safeCause(failed)
	}
	safe := *failed
	safe.Message = name + known
	return safe.Error()
}

// safeCause returns a space and the cause of an exception, if that is known to have no data of the request.
func safeCause(failed *js.Error) string {
	if cause, ok := errors.AsType[*net.OpError](failed.Err); ok {
		return " " + cause.Error()
	}
	if code := resource.CodeOf(failed.Err); code != resource.Internal {
		return " (" + string(code) + ")"
	}
	if strings.HasPrefix(failed.Message, "SyntaxError: invalid character ") {
		return " is not valid JSON"
	}
	if cause := fixedCause.FindString(failed.Message); cause != "" {
		return " " + cause
	}
	if cause, ok := errors.AsType[*tls.CertificateVerificationError](failed.Err); ok {
		return " " + cause.Err.Error()
	}
	return ""
}

// writtenPrefix returns the longest prefix of text that is in the source of a module and does not end inside a word.
func writtenPrefix(text string, modules []*resource.Module) string {
	longest := 0
	for _, module := range modules {
		source := module.Payload
		for end := longest + 1; end <= len(text); end++ {
			if end < len(text) && text[end-1] != ' ' && text[end] != ' ' {
				continue
			}
			at := bytes.Index(source, []byte(text[:end]))
			if at < 0 {
				break
			}
			longest = end
			source = source[at:]
		}
	}
	return text[:longest]
}
