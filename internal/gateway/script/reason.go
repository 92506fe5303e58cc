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

// These patterns search text, even where the gateway has written it, because a script can copy a message into a new
// exception, which has no Go error. They form an allowlist: if a message is reworded, more of it is hidden.
var (
	errorName = regexp.MustCompile(`^(?:[A-Z][A-Za-z]{0,30})?Error(?:: |$)`)
	// engineMessage matches the engine's messages for common bugs. One of the groups is an identifier.
	engineMessage = regexp.MustCompile(
		`^(?:Cannot read property '([\w$]+)' of (?:undefined|null|undefined or null)|Object has no member '([\w$]+)'|([\w$]+) is not defined|` +
			`Value is not an object: (?:undefined|null)|Cannot convert undefined or null to object|[Uu]nexpected end of JSON input.{0,6}|` +
			`object is not iterable|atob: the string is not valid base64|The operation timed out\.)$`,
	)
	// fixedStart matches the constant beginning of messages that continue with a value.
	fixedStart = regexp.MustCompile(
		`^(?:Invalid URL|Invalid time zone specified|Value is not an object|(?:collection|document) not found): `,
	)
	// failedService matches the start of an error of service().fetch.
	failedService = regexp.MustCompile(`^service(?: |\(")([\w.-]+)(?::?|"\)\.fetch:(?: there is no service)?) `)
	// fixedCause matches how the errors of fetch end. It has no variable part, which could be data.
	fixedCause = regexp.MustCompile(`\b(?:no response(?: headers)? within (?:request|total)Timeout|` +
		`no upstreams available|(?:unexpected )?EOF|does not look like a TLS handshake|certificate signed by unknown authority)$`)
)

// SafeReason describes the failure of one of the modules without revealing data of the request. A script can put
// anything into an exception, so only those parts of its message are kept that appear in the source or come from the
// gateway.
func SafeReason(scriptErr *js.Error, modules []*resource.Module) string {
	// Only exceptions carry text from a script. Other errors, such as timeouts, are safe as they are.
	if !slices.Contains([]js.Kind{js.Throw, js.Reject, js.Panic, js.ForbiddenAddress}, scriptErr.Kind) {
		return scriptErr.Error()
	}

	name := errorName.FindString(scriptErr.Message) // such as "TypeError: "
	safe := *scriptErr
	safe.Message = name + safePartOfMessage(scriptErr.Message[len(name):], scriptErr, modules)
	return safe.Error()
}

// safePartOfMessage returns what may be shown of message, which is that of scriptErr without the name of the error.
// "…" stands for what is left out.
func safePartOfMessage(message string, scriptErr *js.Error, modules []*resource.Module) string {
	isInSource := func(text string) bool { return prefixInSource(text, modules) == text }

	// Messages that the gateway has written are safe, apart from the script's values in them.
	if strings.HasSuffix(message, errEventStream.Error()) {
		return errEventStream.Error()
	}
	// An error of service().fetch is left to the last case below.
	fromGateway := safeGatewayMessage(scriptErr.Err, modules)
	if fromGateway != "" && !failedService.MatchString(message) {
		return fromGateway
	}

	// The known messages of the engine are safe too, apart from an identifier that is not in the source.
	if groups := engineMessage.FindStringSubmatch(message); groups != nil {
		identifier := strings.Join(groups[1:], "") // at most one group has matched
		if !isInSource(identifier) {
			return strings.Replace(message, identifier, "…", 1)
		}
		return message
	}

	// Of any other message, keep the longest safe beginning, followed by a safe cause.
	safeStart := prefixInSource(message, modules)
	if safeStart == message {
		return message
	}
	if groups := failedService.FindStringSubmatch(message); groups != nil {
		start, serviceName := groups[0], groups[1]
		if len(start) > len(safeStart) && isInSource(serviceName) {
			safeStart = start
		}
	}
	if fixed := fixedStart.FindString(message); len(fixed) > len(safeStart) {
		safeStart = fixed
	}
	return safeStart + "…" + safeCause(scriptErr)
}

// safeCause returns a space and the cause of an exception, if that is known to have no data of the request.
func safeCause(scriptErr *js.Error) string {
	if cause, ok := errors.AsType[*net.OpError](scriptErr.Err); ok {
		return " " + cause.Error()
	}
	if code := resource.CodeOf(scriptErr.Err); code != resource.Internal {
		return " (" + string(code) + ")"
	}
	if strings.HasPrefix(scriptErr.Message, "SyntaxError: invalid character ") {
		return " is not valid JSON"
	}
	if cause := fixedCause.FindString(scriptErr.Message); cause != "" {
		return " " + cause
	}
	if cause, ok := errors.AsType[*tls.CertificateVerificationError](scriptErr.Err); ok {
		return " " + cause.Err.Error()
	}
	return ""
}

// prefixInSource returns the longest prefix of text that is in the source of a module and does not end inside a word.
func prefixInSource(text string, modules []*resource.Module) string {
	longest := 0
	for _, module := range modules {
		source := module.Payload
		for end := longest + 1; end <= len(text); end++ {
			// Try only the prefixes that end at a word boundary.
			if end < len(text) && text[end-1] != ' ' && text[end] != ' ' {
				continue
			}

			at := bytes.Index(source, []byte(text[:end]))
			if at < 0 {
				break
			}
			longest = end
			source = source[at:] // a longer prefix cannot begin earlier
		}
	}
	return text[:longest]
}
