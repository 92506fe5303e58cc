package adminclient

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// WithStrictness returns a client with other [Options.WarningOptions].
func (c *Client) WithStrictness(warningOptions lint.Options) *Client {
	other := *c
	other.options.WarningOptions = warningOptions
	return &other
}

// withStrictParams returns the query for a write. In strict mode, it adds the parameters that make the server reject a
// change with warnings. A dry run does not get them, so that it still returns its plan and warnings.
func (c *Client) withStrictParams(query url.Values) url.Values {
	options := c.options.WarningOptions
	params := url.Values{}
	if options.Strict && !query.Has("dryRun") {
		params = url.Values{"strict": {"true"}, "ignore": options.Ignore}
	} else {
		// The command filters out ignored warnings itself. But this one also permits files to overwrite data.
		for _, entry := range options.Ignore {
			if rule, _, _ := strings.Cut(entry, ":"); lint.Rule(rule) == lint.OverwrittenEdit {
				params.Add("ignore", entry)
			}
		}
	}

	maps.Copy(params, query)
	return params
}

// Findings returns the warnings in the body of a response.
func (r *Response) Findings() lint.Findings {
	var body envelope
	_ = json.Unmarshal(r.Body, &body) // a body of another form has no warnings
	return printableFindings(body.Warnings)
}

// findingsInHeader returns the warnings of a response that has no body.
func findingsInHeader(h http.Header) (found lint.Findings) {
	for _, value := range h.Values("X-DGate-Finding") {
		var f lint.Finding
		if json.Unmarshal([]byte(value), &f) != nil {
			f = lint.Finding{Message: value}
		}
		found = append(found, f)
	}
	return printableFindings(found)
}

// printableFindings makes the findings of a server safe for a terminal.
func printableFindings(found lint.Findings) lint.Findings {
	for i, f := range found {
		found[i].Rule = lint.Rule(text.Printable(string(f.Rule)))
		found[i].Message = text.Printable(f.Message)
	}
	return found
}

func (c *Client) warn(warnings lint.Findings) {
	if c.options.Warn != nil {
		c.options.Warn(warnings...)
	}
}
