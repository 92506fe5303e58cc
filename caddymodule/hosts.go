package caddymodule

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// parseAllowedDomains parses the allowed_domains option. The error names every value that has an invalid pattern or an
// empty placeholder.
func parseAllowedDomains(texts []string, logger *zap.Logger) ([]resource.HostPattern, error) {
	repl := caddy.NewReplacer()
	var patterns []resource.HostPattern
	var errs []error
	for _, text := range texts {
		parsed, err := parseAllowedDomainsValue(text, repl, logger)
		if err != nil {
			errs = append(errs, fmt.Errorf("allowed_domains: %q %w", text, err))
		}
		patterns = append(patterns, parsed...)
	}
	return patterns, errors.Join(errs...)
}

// parseAllowedDomainsValue expands the placeholders in one value of allowed_domains, and parses the resulting patterns.
// It logs a warning for each pattern that can never match.
func parseAllowedDomainsValue(text string, repl *caddy.Replacer, logger *zap.Logger) ([]resource.HostPattern, error) {
	// Leave unknown placeholders as they are, because the braces may belong to a regular expression.
	const errOnEmpty, errOnUnknown = true, false
	expanded, err := repl.ReplaceOrErr(text, errOnEmpty, errOnUnknown)
	if err != nil {
		return nil, err
	}

	names := []string{expanded}
	if !strings.HasPrefix(expanded, "/") { // a regular expression starts with a slash
		names = resource.SplitList(strings.Trim(expanded, ", ")) // a placeholder may expand to a list
	}

	var patterns []resource.HostPattern
	for _, name := range names {
		pattern, err := resource.ParseHostPattern(name)
		if err != nil {
			return nil, err
		}
		if warning := pattern.NoMatchReason(); warning != "" {
			logger.Warn("allowed_domains: "+name+" "+warning, ruleField(lint.HostSyntax))
		}
		patterns = append(patterns, pattern)
	}
	return patterns, nil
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

// warnOfMissingOnDemand logs the stored domains for which this configuration's sites can obtain no certificate. They
// may have been stored under another configuration, without a warning.
func (a *App) warnOfMissingOnDemand() {
	table := a.node.Gateway.Table()
	if table == nil {
		return
	}

	var warnings lint.Findings
	for _, domain := range slices.Concat(table.Domains.Ranked, table.Domains.WithPorts) {
		warnings = append(warnings, a.config.Certs.OnDemandFindings(domain.Resource)...)
	}

	for _, warning := range warnings.LimitPerRule() {
		a.logger.Warn(warning.Message, ruleField(warning.Rule))
	}
}
