package script

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// typeName matches the names of common types, as messages about a wrong argument have them.
var typeName = regexp.MustCompile(`^(?i:undefined|null|string|number|boolean|bigint|object|array|function|promise)$`)

// hiddenArgument is formatted as an ellipsis, whatever the verb.
type hiddenArgument struct{}

// Format implements [fmt.Formatter].
func (hiddenArgument) Format(f fmt.State, _ rune) { fmt.Fprint(f, "…") }

// safeGatewayMessage returns the message of an error that the gateway has thrown into a script, without the values that
// the script may have taken from a request. It returns "" for other errors.
func safeGatewayMessage(cause error, modules []*resource.Module) string {
	if e, ok := errors.AsType[*js.FormattedError](cause); ok {
		return safeFormat(e, modules)
	}
	switch cause.(type) { //nolint:errorlint // an error that wraps one of these adds text of unknown origin
	case *js.TypeError, *js.RangeError:
		// A message that fixedStart matches continues with an unquoted value. All others quote their values, which
		// Redact removes.
		if !fixedStart.MatchString(cause.Error()) {
			const noQuery = ""
			return traffic.Redact(cause.Error(), noQuery, nil)
		}
	}
	return ""
}

// safeFormat formats an error with only its harmless arguments: sizes and limits, the function that the message begins
// with, type names, and strings from the source.
func safeFormat(e *js.FormattedError, modules []*resource.Module) string {
	args := make([]any, len(e.Args))
	for i, arg := range e.Args {
		args[i] = hiddenArgument{}
		switch arg := arg.(type) {
		case int, time.Duration:
			args[i] = arg
		case *js.FormattedError:
			args[i] = safeFormat(arg, modules)
		case string:
			isFunctionName := i == 0 && strings.HasPrefix(e.Format, "%s: ") && !strings.Contains(arg, `"`)
			if isFunctionName || typeName.MatchString(arg) || prefixInSource(arg, modules) == arg {
				args[i] = arg
			}
		}
	}
	return fmt.Sprintf(e.Format, args...)
}
