package adminclient

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// WithStrictness returns a client with other [Options.WarningOptions].
func (c *Client) WithStrictness(warningOptions lint.Options) *Client {
	other := *c
	other.options.WarningOptions = warningOptions
	return &other
}

// CheckUnattended fails if the server ignores [Options.Unattended], which the command deploy sets. The plans of such a
// server would lack findings that must stop a deployment.
func (c *Client) CheckUnattended(ctx context.Context) error {
	if !c.options.Unattended {
		return nil
	}
	response, err := c.WithoutTracing().Do(ctx, Get(nil, "access"))
	if err == nil && response.Header.Get("X-DGate-Unattended") == "" {
		return errors.New("this server is too old for deploy: upgrade it, or use apply")
	}
	return err
}

// negotiateStrictQuery returns the query for a write. In strict mode, it adds the parameters that make the server
// reject a change with warnings. Before that, it sends a request to check that the server has strict mode, because an
// older one would ignore the parameters and store the change. A dry run does not get the parameters, so that it still
// returns its plan and warnings.
func (c *Client) negotiateStrictQuery(ctx context.Context, query url.Values) (url.Values, error) {
	options := c.options.WarningOptions
	if options.Strictness == lint.Lenient {
		return query, nil // the command filters out ignored warnings itself
	}

	strictParams := url.Values{"strict": {"true"}}
	probe := Call{Method: http.MethodGet, Path: []string{"access"}, Query: strictParams}
	response, err := c.WithoutTracing().Do(ctx, probe)
	if err != nil {
		return nil, err
	}
	if response.Header.Get("X-DGate-Strict") == "" {
		return nil, errors.New("the server does not support --strict; upgrade it, or omit the flag")
	}
	if query.Has("dryRun") {
		return query, nil
	}

	// A server that lists "all" in this header can tell warnings apart by their rules. On a server before 0.5.0,
	// strict=true already covers all warnings, and the "ignore" parameter may be rejected.
	if slices.Contains(response.Header.Values("X-DGate-Strict"), "all") {
		strictParams["ignore"] = options.Ignore
		if options.Strictness == lint.StrictAll {
			strictParams.Set("strict", "all")
		}
	}

	maps.Copy(strictParams, query)
	return strictParams, nil
}

// Findings returns the warnings in the body of a response.
func (r *Response) Findings() lint.Findings {
	var body envelope
	_ = json.Unmarshal(r.Body, &body) // a body of another form has no warnings
	return printableFindings(body.Warnings, body.Messages)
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
	return printableFindings(found, h.Values("X-DGate-Warning"))
}

// printableFindings makes the findings of a server safe for a terminal. If there are none, it uses the bare messages of
// a server before 0.5.0.
func printableFindings(found lint.Findings, messages []string) lint.Findings {
	if found == nil {
		found = lint.FromMessages("", messages)
	}
	for i, f := range found {
		found[i].Rule = lint.Rule(text.Printable(string(f.Rule)))
		found[i].Message = text.Printable(f.Message)
		found[i].Remedy = text.Printable(f.Remedy)
	}
	return found
}

func (c *Client) warn(warnings lint.Findings) {
	if c.options.Warn != nil {
		c.options.Warn(warnings...)
	}
}
