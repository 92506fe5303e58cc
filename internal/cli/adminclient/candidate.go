package adminclient

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"

	"github.com/dgate-io/caddy-dgate/internal/change/candidate"
)

// Try has the server try several changes on live requests. The query says how.
func (c *Client) Try(ctx context.Context, ops []Operation, query url.Values) (*candidate.Report, error) {
	return c.report(ctx, Call{Method: http.MethodPut, Path: []string{"candidate"}, Query: query, JSON: map[string]any{"operations": ops}})
}

// Candidate reports how the candidate with an ID does.
func (c *Client) Candidate(ctx context.Context, id string) (*candidate.Report, error) {
	return c.report(ctx, Call{Method: http.MethodGet, Path: []string{"candidate"}, Query: url.Values{"id": {id}}})
}

// Abort ends the candidate with an ID, and gives its last report.
func (c *Client) Abort(ctx context.Context, id string) (*candidate.Report, error) {
	return c.report(ctx, Call{Method: http.MethodDelete, Path: []string{"candidate"}, Query: url.Values{"id": {id}}})
}

func (c *Client) report(ctx context.Context, call Call) (*candidate.Report, error) {
	data, err := c.Data(ctx, call)
	if err != nil {
		return nil, err
	}
	r := new(candidate.Report)
	return r, json.Unmarshal(data, r)
}
