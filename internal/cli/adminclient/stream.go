package adminclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
)

// Download copies a response body of any length to w, and returns the response's header. It follows no redirects. After
// an error, the output is incomplete.
func (c *Client) Download(ctx context.Context, call Call, w io.Writer) (http.Header, error) {
	resp, err := c.stream(ctx, call, http.NoBody)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if _, err := io.Copy(w, resp.Body); err != nil {
		return nil, fmt.Errorf("read response body: %w", err)
	}
	return resp.Header, nil
}

// Upload sends a body of any length, and reads the response. It follows no redirects. If reading body fails, the server
// sees a truncated request.
func (c *Client) Upload(ctx context.Context, call Call, body io.Reader) (*Response, error) {
	c.probeOrigin(ctx)

	source := &errorRecorder{Reader: body}
	resp, err := c.stream(ctx, call, source)
	if source.err != nil {
		return nil, source.err // more useful than the resulting transport error
	}
	if err != nil {
		return nil, err
	}

	defer resp.Body.Close()
	data, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	if err != nil {
		return nil, fmt.Errorf("read response: %w", err)
	}
	return &Response{Status: resp.StatusCode, Header: resp.Header, Body: data}, nil
}

// errorRecorder is a reader that remembers why reading failed.
type errorRecorder struct {
	io.Reader
	err error
}

func (r *errorRecorder) Read(p []byte) (int, error) {
	size, err := r.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		r.err = err
	}
	return size, err
}

// stream sends a request with a streamed body, and returns only a successful response. The caller closes its body.
func (c *Client) stream(ctx context.Context, call Call, body io.Reader) (*http.Response, error) {
	target, err := url.Parse(c.address.urlFor(call.Path, call.Query))
	if err != nil {
		return nil, fmt.Errorf("admin address: %w", err)
	}

	const withCredentials = true // no redirect is followed, so target is always the admin API
	req, err := c.newRequest(ctx, call, target, body, withCredentials)
	if err != nil {
		return nil, err
	}
	if body != http.NoBody {
		req.Header.Set("Content-Type", "application/octet-stream")
	}

	// Use a copy of the client that has no timeout for the response header.
	client := *c.http
	if transport, ok := c.http.Transport.(*http.Transport); ok {
		transport = transport.Clone()
		transport.ResponseHeaderTimeout = 0 // the response to a large upload may take long
		defer transport.CloseIdleConnections()
		client.Transport = transport
	}

	resp, err := c.send(&client, req)
	if err != nil {
		return nil, err
	}
	if err := c.streamError(resp, target); err != nil {
		resp.Body.Close()
		return nil, err
	}
	return resp, nil
}

// streamError returns the error that a streamed response stands for, or nil if it is a success from DGate. It reads the
// body only for an error status.
func (c *Client) streamError(resp *http.Response, target *url.URL) error {
	switch {
	case resp.StatusCode >= 300 && resp.StatusCode < 400:
		return ErrRedirect
	case resp.StatusCode >= 400:
		data, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse))
		if err != nil {
			return fmt.Errorf("read response: %w", err)
		}
		return c.responseError(resp, data, target)
	}
	return c.responseError(resp, nil, target) // fails if the response is not from DGate
}
