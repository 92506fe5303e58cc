package options

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"github.com/caddyserver/caddy/v2/caddyconfig/httpcaddyfile"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// placeholderPattern matches a placeholder. It also works on JSON, where the brace of an object is followed by a quote.
var placeholderPattern = regexp.MustCompile(`\{[^{}"]+\}`)

var shorthands = sync.OnceValue(httpcaddyfile.NewShorthandReplacer)

// ExpandShorthands replaces the Caddyfile's short placeholders, such as {method}, with their full names.
func ExpandShorthands(text string) string {
	segment := caddyfile.Segment{{Text: text}}
	shorthands().ApplyToSegment(&segment)
	return segment[0].Text
}

// CheckPlaceholders rejects placeholders that read anything but the request and the time.
func CheckPlaceholders(text string) error {
	for _, name := range placeholderPattern.FindAllString(text, -1) {
		if !strings.HasPrefix(name, "{http.") && !strings.HasPrefix(name, "{time.") {
			return fmt.Errorf("the placeholder %s cannot be used here; only request placeholders are allowed", name)
		}
	}
	return nil
}

// conditionalPlaceholders matches the placeholders that only some requests have.
var conditionalPlaceholders = regexp.MustCompile(
	`^http\.(auth|dgate|error|matchers|regexp|reverse_proxy|vars|request\.(tls|cookie|local))\.`,
)

// UnsetPlaceholders returns the full names of the placeholders in reads that no request has, such as misspelled ones.
// It skips route parameters, the time, and the placeholders that only some requests have.
func UnsetPlaceholders(reads policyinfo.Reads) (unset []string) {
	for _, name := range reads.Placeholders {
		_, isParam := policyinfo.ParamName(name)
		if isParam || conditionalPlaceholders.MatchString(name) || strings.HasPrefix(name, "time.") {
			continue
		}
		if _, known := sampleReplacer().Get(name); !known {
			unset = append(unset, name)
		}
	}
	return unset
}

// sampleReplacer returns a replacer with the placeholders that Caddy provides for a sample request.
func sampleReplacer() *caddy.Replacer {
	sample := &http.Request{
		Method:     http.MethodGet,
		URL:        &url.URL{Path: "/"},
		Host:       "example.com:80",
		RemoteAddr: "192.0.2.1:1",
		Body:       http.NoBody,
	}
	ctx := context.WithValue(context.Background(), http.LocalAddrContextKey, new(net.TCPAddr))

	repl := caddy.NewEmptyReplacer()
	caddyhttp.PrepareRequest(sample.WithContext(ctx), repl, request.DiscardWriter(), new(caddyhttp.Server))
	return repl
}

// envVarPattern matches {env.NAME}, also after YAML has parsed it as an object, as well as {$NAME} and ${NAME}.
var envVarPattern = regexp.MustCompile(`\{"?env\.(\w+)(?:":null)?\}|\{\$(\w+)\}|\$\{([A-Z][A-Z\d_]+)\}`)

// UnexpandedEnvHint explains the first environment variable left in the options of a resource, or returns "".
func UnexpandedEnvHint(text string) string {
	found := envVarPattern.FindStringSubmatch(text)
	if found == nil {
		return ""
	}
	return fmt.Sprintf(
		"{env.%s} is expanded only in resource files, with dgate-cli -e or --env %[1]s, or the Caddyfile's env option",
		cmp.Or(found[1:]...), // one group for each of the three forms
	)
}
