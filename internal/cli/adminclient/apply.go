package adminclient

import (
	"context"
	"encoding/json"
	"iter"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// Operation is one of several changes that are made together.
type Operation struct {
	// Put is the resource to store. If it is nil, the operation is a deletion.
	Put resource.Object
	// Delete is the resource to remove. It is ignored if Put is set.
	Delete resource.Key
	// Version is the version that the stored resource must have, or 0 if it must not exist. nil means any.
	Version *uint64
	// Adopt takes the resource from another project.
	Adopt bool
}

// MarshalJSON implements [json.Marshaler]. The result includes the values of secret fields.
func (o Operation) MarshalJSON() (data []byte, err error) {
	op := struct {
		Kind      string            `json:"kind"`
		Put       json.RawMessage   `json:"put,omitempty"`
		Delete    map[string]string `json:"delete,omitempty"`
		IfVersion *uint64           `json:"ifVersion,omitempty"`
		Project   string            `json:"project,omitempty"`
		Adopt     bool              `json:"adopt,omitempty"`
	}{IfVersion: o.Version, Adopt: o.Adopt}

	if o.Put == nil {
		op.Kind = o.Delete.Kind
		op.Delete = o.Delete.Fields()
		return resource.MarshalUnescaped(op)
	}

	op.Kind = o.Put.Key().Kind
	op.Project = o.Put.Metadata().Project
	if op.Put, err = resource.EncodeRequest(o.Put); err != nil {
		return nil, err
	}
	// A consumer without this field would keep its suspension.
	if consumer, ok := o.Put.(*resource.Consumer); ok && !consumer.Suspended {
		op.Put = append([]byte(`{"suspended":false,`), op.Put[len("{"):]...)
	}
	return resource.MarshalUnescaped(op)
}

// Effects is the result of applying or planning several operations.
type Effects struct {
	// Index is the index of the transaction, or of the state that a plan was made on.
	Index uint64
	// PerOperation has the effect of each operation, in their order.
	PerOperation []adminapi.Effect
	// JSON is the data of the response, for output to programs.
	JSON json.RawMessage
	// Warnings are about operations that were accepted, but are probably not intended.
	Warnings lint.Findings
	// StorageDrops describes what a planned undo drops from dgate/storage.
	StorageDrops []string
	// TokenIsReadOnly is set for a plan that the token is not allowed to apply.
	TokenIsReadOnly bool
	// HistoryStart is [adminapi.Applied.HistoryStart].
	HistoryStart time.Time
}

// Apply performs the operations atomically.
func (c *Client) Apply(ctx context.Context, ops []Operation) (*Effects, error) {
	return c.postOperations(ctx, "apply", ops, nil)
}

// Plan returns what Apply would do, and fails where Apply would. The versions in the result are those that the plan was
// made on.
func (c *Client) Plan(ctx context.Context, ops []Operation) (*Effects, error) {
	return c.postOperations(ctx, "apply", ops, url.Values{"dryRun": {"true"}})
}

// Compare returns which operations would have an effect, without validating them together.
func (c *Client) Compare(ctx context.Context, ops []Operation) (*Effects, error) {
	return c.postOperations(ctx, "compare", ops, url.Values{"dryRun": {"true"}})
}

// FetchUnlistedMembers returns the deletions that pruning a project would make: those of its resources that are not in
// listed. Without a project, it returns the unlisted resources that came from files.
func (c *Client) FetchUnlistedMembers(
	ctx context.Context, project string, listed iter.Seq[resource.Key],
) (*Effects, error) {
	names := map[string]map[string][]string{} // by kind and namespace
	for key := range listed {
		if names[key.Kind] == nil {
			names[key.Kind] = map[string][]string{}
		}
		names[key.Kind][key.Namespace] = append(names[key.Kind][key.Namespace], key.Name)
	}

	effects, _, err := c.fetchEffects(ctx, Call{
		Method: http.MethodPost, Path: []string{"api", "v1", "unlisted"},
		JSON: adminapi.Listing{Project: project, Listed: names},
	})
	return effects, err
}

// postOperations posts operations to an endpoint, and checks that the response has an effect for each.
func (c *Client) postOperations(
	ctx context.Context,
	endpoint string,
	ops []Operation,
	query url.Values,
) (*Effects, error) {
	effects, response, err := c.fetchEffects(ctx, Call{
		Method: http.MethodPost,
		Path:   []string{"api", "v1", endpoint},
		Query:  query,
		JSON:   map[string]any{"operations": ops},
	})
	if err == nil && len(effects.PerOperation) != len(ops) {
		err = unexpectedResponse(response)
	}
	return effects, err
}

// fetchEffects sends a call that applies or plans changes, and decodes its results.
func (c *Client) fetchEffects(ctx context.Context, call Call) (*Effects, *Response, error) {
	body, response, err := c.fetchEnvelope(ctx, call)
	if err != nil {
		return nil, nil, err
	}

	var data adminapi.Applied
	if json.Unmarshal(body.Data, &data) != nil {
		return nil, nil, unexpectedResponse(response)
	}
	return &Effects{
		Index:           data.Index,
		PerOperation:    data.Results,
		JSON:            body.Data,
		Warnings:        body.Warnings,
		TokenIsReadOnly: data.ReadOnly,
		StorageDrops:    data.Drops,
		HistoryStart:    data.HistoryStart,
	}, response, nil
}

// StartCandidate starts to test the operations on live requests, in a rehearsal (replays that clients do not notice) or
// a canary (a share of the real traffic). The change under test is the candidate. The query has its options.
func (c *Client) StartCandidate(ctx context.Context, ops []Operation, query url.Values) (*candidate.Report, error) {
	return c.fetchReport(ctx, Call{
		Method: http.MethodPut, Path: []string{"candidate"}, Query: query, JSON: map[string]any{"operations": ops},
	})
}

// Candidate returns the current report of the candidate with the given ID.
func (c *Client) Candidate(ctx context.Context, id string) (*candidate.Report, error) {
	return c.fetchReport(ctx, Call{Method: http.MethodGet, Path: []string{"candidate"}, Query: url.Values{"id": {id}}})
}

// Candidates reports on all candidates that the caller may see.
func (c *Client) Candidates(ctx context.Context) (all []candidate.Report, _ error) {
	data, err := c.FetchData(ctx, Get(nil, "candidates"))
	if err == nil {
		err = json.Unmarshal(data, &all)
	}
	return all, err
}

// AdjustCanary gives the canary with the given ID the settings in query. Unlike [Client.StartCandidate], it fails if
// that canary has ended.
func (c *Client) AdjustCanary(ctx context.Context, id string, query url.Values) (*candidate.Report, error) {
	query = maps.Clone(query)
	query.Set("id", id)
	return c.fetchReport(ctx, Call{Method: http.MethodPost, Path: []string{"candidate", "canary"}, Query: query})
}

// PromoteCandidate applies the changes of the candidate with the given ID.
func (c *Client) PromoteCandidate(ctx context.Context, id string) (*Effects, error) {
	effects, _, err := c.fetchEffects(ctx, Call{
		Method: http.MethodPost, Path: []string{"candidate", "promote"}, Query: url.Values{"id": {id}},
	})
	return effects, err
}

// AbortCandidate ends the candidate with the given ID, and returns its last report.
func (c *Client) AbortCandidate(ctx context.Context, id string) (*candidate.Report, error) {
	return c.fetchReport(ctx, Call{
		Method: http.MethodDelete, Path: []string{"candidate"}, Query: url.Values{"id": {id}},
	})
}

// AbortAfterFailedTest is [Client.AbortCandidate] for a canary that has failed the user's test. The history says so.
func (c *Client) AbortAfterFailedTest(ctx context.Context, id string) (*candidate.Report, error) {
	query := url.Values{"id": {id}, "testFailed": {"true"}}
	return c.fetchReport(ctx, Call{Method: http.MethodDelete, Path: []string{"candidate"}, Query: query})
}

func (c *Client) fetchReport(ctx context.Context, call Call) (*candidate.Report, error) {
	data, err := c.FetchData(ctx, call)
	if err != nil {
		return nil, err
	}

	r := new(candidate.Report)
	return r, json.Unmarshal(data, r)
}

// Revert undoes a transaction, or with dryRun only plans that. credentials is "restore", "keep" or "".
func (c *Client) Revert(ctx context.Context, index uint64, credentials string, dryRun bool) (*Effects, error) {
	query := url.Values{}
	if credentials != "" {
		query.Set("credentials", credentials)
	}
	return c.postUndo(ctx, []string{"history", strconv.FormatUint(index, 10), "revert"}, query, nil, dryRun)
}

// Rollback restores a version of a resource, or with dryRun only plans that. Version 0 means the most recent one that
// differs from the current one.
func (c *Client) Rollback(ctx context.Context, key resource.Key, version uint64, dryRun bool) (*Effects, error) {
	body := map[string]any{"kind": key.Kind, "key": key.Fields(), "version": version}
	return c.postUndo(ctx, []string{"history", "rollback"}, url.Values{}, body, dryRun)
}

func (c *Client) postUndo(
	ctx context.Context,
	path []string,
	query url.Values,
	body any,
	dryRun bool,
) (*Effects, error) {
	if dryRun {
		query.Set("dryRun", "true")
	}
	effects, _, err := c.fetchEffects(ctx, Call{Method: http.MethodPost, Path: path, Query: query, JSON: body})
	return effects, err
}
