package certstore

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/caddyserver/certmagic"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// ErrNobody is wrapped by client errors when no process has the store open.
var ErrNobody = errors.New("no other process has the store open")

// Client accesses the storage of another process that has the store open. It is safe for concurrent use.
type Client struct {
	dir  string
	http *http.Client

	mu    sync.Mutex
	locks map[string][]*remoteLock
}

// remoteLock is a lock that the serving process holds on behalf of this client.
type remoteLock struct {
	id   uint64
	body io.Closer // the lock is held until this response body is closed
}

// Dial connects to the process that has opened the store in dir. The error wraps [ErrNobody] if there is no such
// process.
func Dial(ctx context.Context, dir string) (*Client, error) {
	c := &Client{dir: dir, locks: map[string][]*remoteLock{}}
	c.http = &http.Client{Transport: &http.Transport{
		DialContext: func(context.Context, string, string) (net.Conn, error) { return dial(dir) },
		// One connection per request: requests are rare, and the other process may have restarted.
		DisableKeepAlives: true,
	}}

	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	if _, err := c.call(ctx, "ping", socketRequest{}); err != nil {
		return nil, err
	}
	return c, nil
}

// Alive reports whether the process that has the store open still responds.
func (c *Client) Alive(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	_, err := c.call(ctx, "ping", socketRequest{})
	return err == nil
}

// String names the storage in logs.
func (c *Client) String() string { return "dgate (of another process)" }

// Load implements [certmagic.Storage].
func (c *Client) Load(ctx context.Context, key string) ([]byte, error) {
	res, err := c.call(ctx, "load", socketRequest{Key: key})
	return res.Value, err
}

// Store implements [certmagic.Storage].
func (c *Client) Store(ctx context.Context, key string, value []byte) error {
	if len(value) > MaxValue {
		return resource.Errorf(
			resource.TooLarge, "store %s: %d bytes exceed the limit of %d", key, len(value), MaxValue,
		)
	}
	_, err := c.call(ctx, "store", socketRequest{Key: key, Value: value})
	return err
}

// Delete implements [certmagic.Storage].
func (c *Client) Delete(ctx context.Context, key string) error {
	_, err := c.call(ctx, "delete", socketRequest{Key: key})
	return err
}

// Exists implements [certmagic.Storage].
func (c *Client) Exists(ctx context.Context, key string) bool {
	res, err := c.call(ctx, "exists", socketRequest{Key: key})
	return err == nil && res.OK
}

// List implements [certmagic.Storage].
func (c *Client) List(ctx context.Context, path string, recursive bool) ([]string, error) {
	res, err := c.call(ctx, "list", socketRequest{Key: path, Recursive: recursive})
	return res.Keys, err
}

// Stat implements [certmagic.Storage].
func (c *Client) Stat(ctx context.Context, key string) (certmagic.KeyInfo, error) {
	res, err := c.call(ctx, "stat", socketRequest{Key: key})
	return res.Info, err
}

// Lock implements [certmagic.Storage]. The lock is released when this process exits.
func (c *Client) Lock(ctx context.Context, name string) error {
	_, err := c.acquireLock(ctx, "lock", name)
	return err
}

// TryLock implements [certmagic.TryLocker].
func (c *Client) TryLock(ctx context.Context, name string) (bool, error) {
	return c.acquireLock(ctx, "trylock", name)
}

// Unlock implements [certmagic.Storage]. It releases the oldest lock of that name that this client holds, if any.
func (c *Client) Unlock(ctx context.Context, name string) error {
	lock := c.takeOldestLock(name)
	if lock == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, unlockTimeout)
	defer cancel()
	_, err := c.call(ctx, "unlock", socketRequest{Lock: lock.id})
	closeErr := lock.body.Close()
	if errors.Is(err, ErrNobody) {
		return nil // the process that held the lock for this client has exited
	}
	if err == nil {
		err = closeErr
	}
	return err
}

// takeOldestLock removes the oldest lock with a name from c.locks and returns it, or nil if there is none.
func (c *Client) takeOldestLock(name string) *remoteLock {
	c.mu.Lock()
	defer c.mu.Unlock()
	locks := c.locks[name]
	if len(locks) == 0 {
		return nil
	}

	if len(locks) == 1 {
		delete(c.locks, name)
	} else {
		c.locks[name] = locks[1:]
	}
	return locks[0]
}

// RenewLockLease implements [certmagic.LockLeaseRenewer].
func (c *Client) RenewLockLease(ctx context.Context, name string, lease time.Duration) error {
	_, err := c.call(ctx, "renew", socketRequest{Key: name, Lease: lease})
	return err
}

// acquireLock takes a lock in the serving process, and reports whether it has got it. op is "lock" or "trylock". That
// process holds the lock for as long as the request stays open, so the response body is kept until Unlock.
func (c *Client) acquireLock(ctx context.Context, op, name string) (bool, error) {
	// The request stays open while the lock is held, so its context must outlive ctx.
	requestCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stopCancelWithCtx := context.AfterFunc(ctx, cancel)
	res, body, err := c.request(requestCtx, op, socketRequest{Key: name})
	if !stopCancelWithCtx() && err == nil { // ctx ended during the request
		err = context.Cause(ctx)
	}

	if err != nil || !res.OK {
		cancel()
		if body != nil {
			_ = body.Close() // nothing left to read
		}
		return false, err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	lock := &remoteLock{id: res.Lock, body: cancelOnClose{Closer: body, cancel: cancel}}
	c.locks[name] = append(c.locks[name], lock)
	return true, nil
}

// cancelOnClose cancels a request when its body is closed.
type cancelOnClose struct {
	io.Closer
	cancel context.CancelFunc
}

func (c cancelOnClose) Close() error {
	defer c.cancel()
	return c.Closer.Close()
}

// call sends a request and closes the response body.
func (c *Client) call(ctx context.Context, op string, req socketRequest) (socketResponse, error) {
	res, body, err := c.request(ctx, op, req)
	if body != nil {
		err = errors.Join(err, body.Close())
	}
	return res, err
}

// request sends socketReq to the process that has the store open. op names the operation, such as "load". The caller
// must close body if it is not nil, even after an error.
func (c *Client) request(
	ctx context.Context,
	op string,
	socketReq socketRequest,
) (res socketResponse, body io.Closer, err error) {
	data, err := json.Marshal(socketReq)
	if err != nil {
		return res, nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://dgate/"+op, bytes.NewReader(data))
	if err != nil {
		return res, nil, err
	}

	resp, err := c.http.Do(req)
	if err != nil {
		if opErr := new(net.OpError); errors.As(err, &opErr) && opErr.Op == "dial" {
			err = fmt.Errorf("%w: %w", ErrNobody, opErr.Err)
		}
		return res, nil, fmt.Errorf("the process that has the store in %s open: %w", c.dir, err)
	}

	if err := json.NewDecoder(resp.Body).Decode(&res); err != nil {
		return res, resp.Body, fmt.Errorf("the process that has the store in %s open: %w", c.dir, err)
	}
	switch {
	case res.Missing:
		return res, resp.Body, pathError(op, socketReq.Key, fs.ErrNotExist)
	case res.Error != "":
		return res, resp.Body, &resource.Error{Code: res.Code, Message: res.Error}
	}
	return res, resp.Body, nil
}

var (
	_ certmagic.Storage          = (*Client)(nil)
	_ certmagic.TryLocker        = (*Client)(nil)
	_ certmagic.LockLeaseRenewer = (*Client)(nil)
)
