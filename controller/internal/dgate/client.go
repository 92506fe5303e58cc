// Package dgate keeps a DGate cluster in the state that the translation asks for, through the admin API.
//
// sync.go translates the objects and stores the result, and also undoes manual changes. restore.go notices a restore.
// project.go compares, stores and deletes the resources of one Gateway, and rejections.go finds the resource for which
// DGate has rejected a change. instances.go copies the addresses of pods. client.go picks a node and a token for each
// request.
package dgate

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/controller/internal/translate"
)

const (
	// requestTimeout is above the 5 seconds for which a node waits for a leader. A request also gets timePerKiB for
	// each KiB of its body.
	requestTimeout = 8 * time.Second
	timePerKiB     = 50 * time.Millisecond
	// confirmTimeout bounds the wait for a node to apply a change. It is short because other changes wait meanwhile.
	confirmTimeout = 2 * time.Second
)

var errNoNodes = errors.New("no DGate node is ready")

// Client calls the admin API of any ready node.
type Client struct {
	readyNodes func() []string
	http       http.Client
	lastNode   atomic.Value // the address of the node that responded most recently

	mu     sync.Mutex
	tokens []string // the most recently accepted one comes first
}

// NewClient returns a client for the nodes whose admin addresses the function nodes returns. That function must return
// a new slice each time, because the client reorders it.
func NewClient(token string, nodes func() []string) *Client {
	dialer := net.Dialer{Timeout: 2 * time.Second}
	return &Client{tokens: []string{token}, readyNodes: nodes, http: http.Client{Transport: &http.Transport{
		DialContext: dialer.DialContext, MaxIdleConnsPerHost: concurrency, IdleConnTimeout: time.Minute,
	}}}
}

// AddToken gives the client a token to try first. It also keeps the two previous ones, because each node accepts only
// the token with which it was started.
func (c *Client) AddToken(token string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	others := slices.DeleteFunc(slices.Clone(c.tokens), func(other string) bool { return other == token })
	c.tokens = append([]string{token}, others[:min(len(others), 2)]...)
}

func isUnauthorized(err error) bool {
	e, ok := errors.AsType[*apiError](err)
	return ok && e.Status == http.StatusUnauthorized
}

// response is the body of a successful request.
type response struct {
	Data     json.RawMessage
	Findings []finding
	index    string // the header X-DGate-Index
}

type finding struct {
	Rule, Message string
	Resource      translate.Key
}

// apiError is an error response.
type apiError struct {
	Message string `json:"error"`
	Status  int
	Fields  []struct{ Field, Problem string }
}

func (e *apiError) Error() string {
	return fmt.Sprintf("DGate responds with %d: %s", e.Status, e.Message)
}

// asRejection returns err if it is about the content of the request, so that no retry can help. Otherwise it returns
// nil.
func asRejection(err error) *apiError {
	const tooLarge = http.StatusRequestEntityTooLarge
	if e, ok := errors.AsType[*apiError](err); ok && (e.Status == http.StatusBadRequest || e.Status == tooLarge) {
		return e
	}
	return nil
}

// call tries up to three nodes until one gives a definite response: a success or a client error. It decodes the data of
// the response into result, unless that is nil. All requests are safe to repeat.
func (c *Client) call(ctx context.Context, method, path string, body, result any) (response, error) {
	var payload []byte
	if body != nil {
		var err error
		if payload, err = json.Marshal(body); err != nil {
			return response{}, err
		}
	}

	res, err := c.sendToAnyNode(ctx, method, path, payload)
	if err != nil || result == nil {
		return res, err
	}
	return res, json.Unmarshal(res.Data, result)
}

// sendToAnyNode returns the first definite response of a node, or else the outcome of the last attempt.
func (c *Client) sendToAnyNode(ctx context.Context, method, path string, payload []byte) (res response, err error) {
	nodes := c.nodesToTry()
	if len(nodes) == 0 {
		return response{}, errNoNodes
	}

	timeout := requestTimeout + time.Duration(len(payload)/1024)*timePerKiB
	for _, node := range nodes {
		res, err = c.send(ctx, timeout, method, node, path, payload)
		if isUnauthorized(err) {
			continue // while the token is being rotated, another node may accept one of our tokens
		}

		apiErr, isAPIError := errors.AsType[*apiError](err)
		isDefinite := err == nil || (isAPIError && apiErr.Status < http.StatusInternalServerError)
		if isDefinite {
			c.lastNode.Store(node)
			break
		}
	}
	return res, err
}

// nodesToTry returns up to three ready nodes: the one that responded most recently, then others in random order.
func (c *Client) nodesToTry() []string {
	nodes := c.readyNodes()
	last, _ := c.lastNode.Load().(string)
	rand.Shuffle(len(nodes), reflect.Swapper(nodes)) //nolint:gosec // it only varies which nodes a retry asks
	if i := slices.Index(nodes, last); i > 0 {
		nodes[0], nodes[i] = nodes[i], nodes[0]
	}

	// The attempts are limited because, without a quorum, every further node would only add a wait.
	const maxAttempts = 3
	return nodes[:min(len(nodes), maxAttempts)]
}

// send sends a request to one node, with each token in turn until one is accepted.
func (c *Client) send(
	ctx context.Context, timeout time.Duration, method, node, path string, payload []byte,
) (res response, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	c.mu.Lock()
	tokens := c.tokens
	c.mu.Unlock()

	for i, token := range tokens {
		res, err = c.sendWithToken(ctx, token, method, "http://"+node+"/dgate/"+path, payload)
		if err == nil && i > 0 {
			c.AddToken(token) // so that it is tried first next time
		}
		if !isUnauthorized(err) {
			break
		}
	}
	return res, err
}

// sendWithToken sends one request with one token. A status of 300 or above becomes an [*apiError].
func (c *Client) sendWithToken(ctx context.Context, token, method, url string, payload []byte) (response, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(payload))
	if err != nil {
		return response{}, err
	}

	req.Header.Set("Authorization", "Bearer "+token)
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "dgate-controller")
	// DGate treats a change as manual, unless it is declared to come from resource files.
	req.Header.Set("X-DGate-Source", "file")

	resp, err := c.http.Do(req)
	if err != nil {
		return response{}, err
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return response{}, err
	}

	if resp.StatusCode >= http.StatusMultipleChoices {
		failure := &apiError{Message: http.StatusText(resp.StatusCode), Status: resp.StatusCode}
		_ = json.Unmarshal(body, failure) // without JSON, the status text remains
		return response{}, failure
	}

	res := response{index: resp.Header.Get("X-DGate-Index")}
	err = json.Unmarshal(body, &res)
	return res, err
}

// awaitAllNodes waits until every ready node has applied the transaction with the given index.
func (c *Client) awaitAllNodes(ctx context.Context, index string) error {
	nodes := c.readyNodes()
	if len(nodes) == 0 {
		return errNoNodes
	}

	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		wg.Go(func() {
			// With the parameter index, a node responds only once it has applied that transaction. The list is ignored.
			path := "api/v1/namespace?index=" + index
			if _, err := c.send(ctx, confirmTimeout, http.MethodGet, node, path, nil); err != nil {
				// The error is copied into the statuses of Kubernetes objects, so it omits err, whose text may vary
				// between attempts.
				errs[i] = fmt.Errorf("the DGate node %s has not confirmed the change", node)
			}
		})
	}

	wg.Wait()
	return errors.Join(errs...)
}
