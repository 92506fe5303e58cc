package adminclient

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// Condition is the precondition of a write. The zero value is unconditional.
type Condition struct {
	// MustBeAbsent writes only if the resource does not exist yet.
	MustBeAbsent bool
	// Version writes only if the resource is at this version, unless it is 0.
	Version uint64
}

func (c Condition) header() http.Header {
	h := http.Header{}
	if c.MustBeAbsent {
		h.Set("If-None-Match", "*")
	}
	if c.Version != 0 {
		h.Set("If-Match", fmt.Sprintf("%q", fmt.Sprint(c.Version)))
	}
	return h
}

// Written is the result of a PUT.
type Written struct {
	// Object is the resource as it is stored now.
	Object json.RawMessage
	// Warnings are about a resource that was accepted, but is probably not as intended.
	Warnings lint.Findings
}

// Put stores a resource. object is its JSON, or for a document only its data.
func (c *Client) Put(ctx context.Context, key resource.Key, object []byte, cond Condition) (*Written, error) {
	return c.PutUntil(ctx, key, "", object, cond)
}

// PutUntil is [Client.Put] with an expiry time for a document. "" means that it does not expire.
func (c *Client) PutUntil(
	ctx context.Context, key resource.Key, expiresAt string, data []byte, cond Condition,
) (*Written, error) {
	path, err := itemPath(key)
	if err != nil {
		return nil, err
	}

	call := Call{Method: http.MethodPut, Path: path, Body: data, Header: cond.header()}
	if expiresAt != "" {
		call.Query = url.Values{"expiresAt": {expiresAt}}
	}

	body, _, err := c.fetchEnvelope(ctx, call)
	if err != nil {
		return nil, err
	}
	return &Written{Object: body.Data, Warnings: body.Warnings}, nil
}

// Get reads a resource, or the subresource with that path, such as the health of a service.
func (c *Client) Get(ctx context.Context, key resource.Key, subresource ...string) (json.RawMessage, error) {
	path, err := itemPath(key)
	if err != nil {
		return nil, err
	}
	return c.FetchData(ctx, Get(nil, append(path, subresource...)...))
}

// Usage returns the quotas of a consumer. With partial, it does not fail if they lack the counts of nodes, but names
// those.
func (c *Client) Usage(
	ctx context.Context, consumer resource.Key, partial bool,
) (_ json.RawMessage, missingNodes []string, _ error) {
	path, err := itemPath(consumer)
	if err != nil {
		return nil, nil, err
	}

	query := url.Values{}
	if partial {
		query.Set("partial", "true")
	}
	body, response, err := c.fetchEnvelope(ctx, Get(query, append(path, "usage")...))
	if err != nil {
		return nil, nil, err
	}
	return body.Data, response.Header.Values(adminapi.MissingHeader), nil
}

// ResetUsage clears the quotas of a consumer, and returns them.
func (c *Client) ResetUsage(ctx context.Context, consumer resource.Key) (json.RawMessage, error) {
	path, err := itemPath(consumer)
	if err != nil {
		return nil, err
	}
	return c.FetchData(ctx, Call{Method: http.MethodDelete, Path: append(path, "usage")})
}

// List reads the resources of a kind. scope has the values of its key fields except the last. The namespace "" means
// the default one, and "*" means all.
func (c *Client) List(ctx context.Context, kind *resource.Kind, scope ...string) (json.RawMessage, error) {
	fields := kind.KeyFields()
	query := url.Values{}
	for i, value := range scope[:min(len(scope), len(fields)-1)] {
		query.Set(fields[i], value)
	}
	return c.FetchData(ctx, Get(query, "api", "v1", kind.Name))
}

// ListDocuments reads up to limit documents of a collection, after skipping the first offset.
func (c *Client) ListDocuments(
	ctx context.Context, namespace, collection string, limit, offset int,
) (json.RawMessage, error) {
	query := url.Values{"limit": {strconv.Itoa(limit)}, "offset": {strconv.Itoa(offset)}}
	return c.FetchData(ctx, Get(query, "api", "v1", "document", namespace, collection))
}

// ListDocumentsByID reads up to limit documents of a collection whose IDs begin with prefix and follow the ID after.
func (c *Client) ListDocumentsByID(
	ctx context.Context, namespace, collection, prefix, after string, limit int,
) (json.RawMessage, error) {
	query := url.Values{"limit": {strconv.Itoa(limit)}, "prefix": {prefix}, "after": {after}}
	return c.FetchData(ctx, Get(query, "api", "v1", "document", namespace, collection))
}

// DeleteDocuments removes all documents of a collection.
func (c *Client) DeleteDocuments(ctx context.Context, namespace, collection string) error {
	response, err := c.Do(ctx, Call{
		Method: http.MethodDelete, Path: []string{"api", "v1", "document"},
		Query: url.Values{"namespace": {namespace}, "collection": {collection}},
	})
	if err == nil {
		c.warn(findingsInHeader(response.Header))
	}
	return err
}

// Delete removes one resource.
func (c *Client) Delete(ctx context.Context, key resource.Key, cond Condition) error {
	path, err := itemPath(key)
	if err != nil {
		return err
	}
	response, err := c.Do(ctx, Call{Method: http.MethodDelete, Path: path, Header: cond.header()})
	if err == nil {
		c.warn(findingsInHeader(response.Header))
	}
	return err
}

// FetchData sends a call, reports its warnings, and returns the data of the response.
func (c *Client) FetchData(ctx context.Context, call Call) (json.RawMessage, error) {
	body, response, err := c.fetchEnvelope(ctx, call)
	if err != nil {
		return nil, err
	}

	c.warn(body.Warnings)
	if body.Data == nil {
		return response.Body, nil // the response has no envelope
	}
	return body.Data, nil
}

// envelope wraps the data of most responses.
type envelope struct {
	Data     json.RawMessage `json:"data"`
	Warnings lint.Findings   `json:"findings"`
}

// fetchEnvelope sends a call and decodes the response.
func (c *Client) fetchEnvelope(ctx context.Context, call Call) (body envelope, response *Response, err error) {
	if response, err = c.Do(ctx, call); err != nil {
		return body, nil, err
	}
	if json.Unmarshal(response.Body, &body) != nil {
		return body, nil, unexpectedResponse(response)
	}
	body.Warnings = printableFindings(body.Warnings)
	return body, response, nil
}

// itemPath returns the path segments of a resource in the admin API.
func itemPath(key resource.Key) ([]string, error) {
	kind, ok := resource.KindByName(key.Kind)
	if !ok {
		return nil, fmt.Errorf("unknown kind %q", key.Kind)
	}

	path := []string{"api", "v1", kind.Name}
	for i, value := range kind.KeyValues(key) {
		if value == "" {
			return nil, fmt.Errorf("%s is required", kind.KeyFields()[i])
		}
		path = append(path, value)
	}
	return path, nil
}

// unexpectedResponse returns the error for a response that cannot be decoded.
func unexpectedResponse(response *Response) error {
	mediaType, _, _ := strings.Cut(response.Header.Get("Content-Type"), ";")
	return fmt.Errorf("unexpected response (%d, %s); is --admin right?", response.Status, text.Printable(mediaType))
}
