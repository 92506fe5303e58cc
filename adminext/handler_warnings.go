package adminext

import (
	"encoding/json"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// applyLintOptions parses the query parameters strict and ignore, which say what to do about warnings, into
// c.lintOptions and the request's context.
func (c *call) applyLintOptions() error {
	query := c.r.URL.Query()
	strict, err := parseStrict(query.Get("strict"))
	if err != nil {
		return err
	}
	for _, entry := range query["ignore"] {
		if err := lint.CheckIgnore(entry); err != nil {
			return resource.Errorf(resource.BadRequest, "ignore: %v", err)
		}
	}

	c.lintOptions = lint.Options{Strict: strict, Ignore: query["ignore"]}
	c.r = c.r.WithContext(change.WithStrictness(c.r.Context(), c.lintOptions))
	return nil
}

// parseStrict reads the value of the query parameter strict.
func parseStrict(value string) (bool, error) {
	switch value {
	case "", "false":
		return false, nil
	case "true", "all": // the CLI of 0.12.0 sends all
		return true, nil
	}
	return false, resource.Errorf(resource.BadRequest, "strict must be true or false, not %q", value)
}

// reportedFindings returns the findings that the request does not ignore, and their messages for the JSON field
// "warnings".
func (c *call) reportedFindings(all lint.Findings) (findings lint.Findings, messages []string) {
	findings = c.lintOptions.WithoutAccepted(all)
	return findings, findings.Messages()
}

// replyWithWarnings is like [dataReply], with warnings.
func (c *call) replyWithWarnings(status int, data any, warnings lint.Findings) *reply {
	findings, messages := c.reportedFindings(warnings)
	return jsonReply(status, objectBody{Data: data, Findings: findings, Status: status, Warnings: messages})
}

// logWarnings logs the warnings of a response, because an automated client may ignore them.
func (c *call) logWarnings(warnings lint.Findings) {
	for _, f := range c.lintOptions.WithoutAccepted(warnings) {
		c.log.Warn(
			"change accepted with a warning", zap.String("warning", f.Message), zap.String("rule", string(f.Rule)),
		)
	}
}

// logAndSendWarnings logs warnings and sends them as headers, for responses without a body.
func (c *call) logAndSendWarnings(warnings lint.Findings) {
	c.logWarnings(warnings)
	c.addWarningHeaders(warnings)
}

// addWarningHeaders sends each message as X-DGate-Warning, and each finding as JSON in X-DGate-Finding.
func (c *call) addWarningHeaders(warnings lint.Findings) {
	findings, messages := c.reportedFindings(warnings)
	for _, message := range messages {
		c.w.Header().Add("X-DGate-Warning", message)
	}
	for _, f := range findings {
		data, _ := json.Marshal(f) // cannot fail, because a finding has only strings
		c.w.Header().Add("X-DGate-Finding", string(data))
	}
}
