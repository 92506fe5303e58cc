package caddymodule

import (
	"errors"
	"fmt"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// parseAllowedDomains parses the allowed_domains option. The error names every invalid pattern and empty placeholder.
func parseAllowedDomains(texts []string, logger *zap.Logger) ([]resource.HostPattern, error) {
	repl := caddy.NewReplacer()
	var patterns []resource.HostPattern
	var errs []error
	for _, text := range texts {
		// Leave unknown placeholders as they are, because the braces may belong to a regular expression.
		const errOnEmpty, errOnUnknown = true, false
		expanded, err := repl.ReplaceOrErr(text, errOnEmpty, errOnUnknown)
		names := []string{expanded}
		if err == nil && !strings.HasPrefix(expanded, "/") { // a regular expression starts with a slash
			names = resource.SplitList(strings.Trim(expanded, ", ")) // a placeholder may expand to a list
		}

		for _, name := range names {
			var pattern resource.HostPattern
			// After the first error, the remaining names of this value are not parsed.
			if err == nil {
				pattern, err = resource.ParseHostPattern(name)
			}
			if warning := pattern.NoMatchReason(); err == nil && warning != "" {
				logger.Warn("allowed_domains: "+name+" "+warning, ruleField(lint.HostSyntax))
			}
			patterns = append(patterns, pattern)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("allowed_domains: %q %w", text, err))
		}
	}
	return patterns, errors.Join(errs...)
}

func (a *App) unmarshalDefaultNamespace(d *caddyfile.Dispenser) error {
	var value string
	if !d.AllArgs(&value) {
		return d.ArgErr()
	}

	on := value == "on"
	if !on && value != "off" {
		return d.Errf("default_namespace must be on or off, not %q", value)
	}
	a.UseDefault = &on
	return nil
}
