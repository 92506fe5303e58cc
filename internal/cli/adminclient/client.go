package adminclient

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// The limits and timeouts of a call.
const (
	maxResponse   = 256 << 20 // a listing of modules is large
	maxRedirects  = 10
	dialTimeout   = 10 * time.Second
	headerTimeout = 2 * time.Minute
	idleTimeout   = 30 * time.Second
)

// Options say where the server is and how to talk to it.
type Options struct {
	// Address is a URL or unix//path; see [DefaultAddress]. Without a path it gets /dgate.
	Address string
	// IsOriginalDGate is true for the original DGate, whose API is not below /dgate, and whose responses do not
	// identify it.
	IsOriginalDGate bool

	// User and Password are sent with basic authentication, unless User is empty. They override those in the address.
	User, Password string
	// Token is sent as a bearer token, unless it is empty. It wins over User.
	Token string
	// FollowRedirects enables redirects. Credentials are sent only to the origin of Address.
	FollowRedirects bool

	// Version is part of the User-Agent.
	Version string
	// Source tells the history how changes were made: [FromCommand], [FromFile], [FromImport], or "" for anything else.
	Source string
	// ShowValues asks for [resource.DetailedDifferences] in plans and in the history.
	ShowValues bool
	// Unattended asks for the plans, rehearsals and canaries of the command deploy.
	Unattended bool

	// Trace, if set, is called with every exchange, redirects included.
	Trace func(Exchange)
	// WarningOptions says which warnings make the server reject a change.
	WarningOptions lint.Options
	// Warn, if set, receives the warnings of calls that do not return them.
	Warn func(...lint.Finding)
}

// Values of [Options.Source].
const (
	FromCommand = "command"
	FromFile    = "file"
	FromImport  = "import"
)

// Exchange describes one request and its response, for tracing.
type Exchange struct {
	Proto, Method, URL, Status string
	Took                       time.Duration
}

// Client sends requests to one server.
type Client struct {
	options Options
	address address
	http    *http.Client

	asksLeader  bool         // see [Client.WithStrongConsistency]
	needsOrigin *atomic.Bool // see [originTransport]; shared with the copies of the client
}

// New makes a client. It does not connect yet.
func New(options Options) (*Client, error) {
	path := defaultAdminPath
	if options.IsOriginalDGate {
		path = ""
	}
	addr, err := parseAddress(options.Address, path)
	if err != nil {
		return nil, err
	}

	if options.User == "" && addr.user != nil {
		options.User = addr.user.Username()
		options.Password, _ = addr.user.Password()
	}

	httpClient := &http.Client{
		Transport: newTransport(addr.socket),
		// Do follows redirects itself, to decide for each whether credentials are sent.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return &Client{options: options, address: addr, http: httpClient, needsOrigin: new(atomic.Bool)}, nil
}

// newTransport returns the transport of a client. Unless socket is "", all connections go to that Unix socket.
func newTransport(socket string) *http.Transport {
	dialer := &net.Dialer{Timeout: dialTimeout}
	transport := &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		DialContext:           dialer.DialContext,
		ForceAttemptHTTP2:     true,
		TLSHandshakeTimeout:   dialTimeout,
		ResponseHeaderTimeout: headerTimeout,
		IdleConnTimeout:       idleTimeout,
	}
	if socket != "" {
		transport.Proxy = nil
		transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return dialer.DialContext(ctx, "unix", socket)
		}
	}
	return transport
}

// WithoutTracing returns a copy of the client that does not trace, for auxiliary requests that the user did not ask
// for.
func (c *Client) WithoutTracing() *Client {
	untraced := *c
	untraced.options.Trace = nil
	return &untraced
}

// WithSource returns a copy of the client with another [Options.Source].
func (c *Client) WithSource(source string) *Client {
	other := *c
	other.options.Source = source
	return &other
}

// WithStrongConsistency returns a copy of the client whose reads and plans reflect all that the leader has committed.
// Its calls fail if the node cannot reach a leader within five seconds.
func (c *Client) WithStrongConsistency() *Client {
	other := *c
	other.asksLeader = true
	return &other
}

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Call is one request of the admin API.
type Call struct {
	Method string
	// Path has the unescaped segments after /dgate.
	Path  []string
	Query url.Values
	// Body is JSON, or nil.
	Body []byte
	// JSON, if it is not nil, is encoded and sent instead of Body.
	JSON any
	// Header has additional headers, such as preconditions.
	Header http.Header
}

// Get returns a GET request.
func Get(query url.Values, path ...string) Call {
	return Call{Method: http.MethodGet, Path: path, Query: query}
}

// Post returns a POST request. body is sent as JSON, unless it is nil.
func Post(body any, path ...string) Call {
	return Call{Method: http.MethodPost, Path: path, JSON: body}
}

// Response is a successful response.
type Response struct {
	Status int
	Header http.Header
	Body   []byte
}

// indexHeader is in every response of DGate, whatever its status, and so identifies it.
const indexHeader = "X-DGate-Index"

// Do sends a request and reads the response. A status of 400 and up is an [*Error]. A response that is not from DGate
// is an error whatever its status.
func (c *Client) Do(ctx context.Context, call Call) (*Response, error) {
	var err error
	if call.JSON != nil {
		if call.Body, err = resource.MarshalUnescaped(call.JSON); err != nil { // HTML escapes could exceed a size limit
			return nil, err
		}
	}
	if call.Method != http.MethodGet {
		call.Query = c.withStrictParams(call.Query)
	}

	if c.asksLeader {
		query := url.Values{"consistency": {"strong"}}
		maps.Copy(query, call.Query)
		call.Query = query
	}

	target, err := url.Parse(c.address.urlFor(call.Path, call.Query))
	if err != nil {
		return nil, fmt.Errorf("admin address: %w", err)
	}

	adminURL := target
	for range maxRedirects {
		withCredentials := sameOrigin(adminURL, target) // a redirect must not reveal them to another server
		response, next, err := c.doOnce(ctx, call, target, withCredentials)
		if err != nil || next == nil {
			return response, err
		}
		target = next
	}
	return nil, fmt.Errorf("stopped after %d redirects", maxRedirects)
}

// doOnce sends a request to target without following a redirect. For a redirect, it returns only the next URL.
// withCredentials says whether target may get the token or password.
func (c *Client) doOnce(
	ctx context.Context, call Call, target *url.URL, withCredentials bool,
) (response *Response, next *url.URL, err error) {
	req, err := c.newRequest(ctx, call, target, bytes.NewReader(call.Body), withCredentials)
	if err != nil {
		return nil, nil, err
	}
	if call.Body != nil {
		req.Header.Set("Content-Type", "application/json")
	}

	resp, err := c.send(c.http, req)
	if err != nil {
		return nil, nil, err
	}
	defer resp.Body.Close()

	isRedirect := resp.StatusCode >= 300 && resp.StatusCode < 400 && resp.StatusCode != http.StatusNotModified
	if isRedirect {
		next, err = c.redirectTarget(call.Method, target, resp)
		return nil, next, err
	}

	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse+1))
	switch {
	case err != nil:
		return nil, nil, fmt.Errorf("read response: %w", err)
	case len(body) > maxResponse:
		return nil, nil, fmt.Errorf("the response is larger than %d MiB", maxResponse>>20)
	}
	if err := c.responseError(resp, body, target); err != nil {
		return nil, nil, err
	}

	return &Response{Status: resp.StatusCode, Header: resp.Header, Body: body}, nil, nil
}

// send sends a request and traces it.
func (c *Client) send(client *http.Client, req *http.Request) (*http.Response, error) {
	withOrigin := *client
	withOrigin.Transport = c.withOriginIfNeeded(client.Transport)

	start := time.Now()
	resp, err := withOrigin.Do(req)
	if err != nil {
		return nil, c.withConnectionHint(err)
	}
	if c.options.Trace != nil {
		c.options.Trace(Exchange{
			Proto: resp.Proto, Method: req.Method, URL: req.URL.String(), Status: resp.Status, Took: time.Since(start),
		})
	}
	return resp, nil
}

// responseError returns an error if the response has an error status, or is not from the admin API.
func (c *Client) responseError(resp *http.Response, body []byte, target *url.URL) error {
	notDGate := resp.Header.Get(indexHeader) == "" && !c.options.IsOriginalDGate
	switch {
	case resp.StatusCode >= 400:
		apiErr := parseError(resp.StatusCode, resp.Header.Get("Content-Type"), body)
		if notDGate {
			apiErr.markNotDGate(target)
		}
		return apiErr
	case notDGate:
		return errors.New(notDGateMessage(target))
	}
	return nil
}

// newRequest builds a request with the headers that the options call for.
func (c *Client) newRequest(
	ctx context.Context, call Call, target *url.URL, body io.Reader, withCredentials bool,
) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, call.Method, target.String(), body)
	if err != nil {
		return nil, err
	}

	maps.Copy(req.Header, call.Header)
	req.Header.Set("User-Agent", fmt.Sprintf(
		"DGate CLI %s;os=%s;arch=%s", c.options.Version, runtime.GOOS, runtime.GOARCH,
	))
	if c.options.Unattended {
		req.Header.Set("X-DGate-Unattended", "true")
	}
	if c.options.ShowValues {
		req.Header.Set("X-DGate-Show-Values", "true")
	}
	if c.options.Source != "" {
		req.Header.Set("X-DGate-Source", c.options.Source)
	}

	if withCredentials {
		c.addCredentials(req)
	}
	return req, nil
}

func (c *Client) addCredentials(req *http.Request) {
	switch {
	case c.options.Token != "":
		req.Header.Set("Authorization", "Bearer "+c.options.Token)
	case c.options.User != "":
		req.SetBasicAuth(c.options.User, c.options.Password)
	}
}

// redirectTarget returns the target of a redirect response, or an error if the client must not follow it.
func (c *Client) redirectTarget(method string, from *url.URL, resp *http.Response) (*url.URL, error) {
	if !c.options.FollowRedirects {
		return nil, ErrRedirect
	}

	to, err := from.Parse(resp.Header.Get("Location"))
	isHTTP := err == nil && (to.Scheme == "http" || to.Scheme == "https")
	keepsMethod := resp.StatusCode == http.StatusTemporaryRedirect || resp.StatusCode == http.StatusPermanentRedirect
	switch {
	case !isHTTP || resp.Header.Get("Location") == "":
		return nil, &Error{Status: resp.StatusCode, Message: "it redirects to an address that cannot be followed"}
	case method != http.MethodGet && !keepsMethod:
		// Other redirects would turn a write into a read, which looks like success.
		return nil, &Error{Status: resp.StatusCode, Message: "a " + method + " is only redirected by 307 and 308"}
	case c.address.socket != "" && !sameOrigin(from, to):
		return nil, &Error{
			Status:  resp.StatusCode,
			Message: "cannot follow a redirect from a Unix socket to " + text.Printable(to.String()),
		}
	}
	return to, nil
}

// sameOrigin reports whether two URLs have the same scheme and host, so that they may share credentials.
func sameOrigin(a, b *url.URL) bool { return a.Scheme == b.Scheme && a.Host == b.Host }

// withConnectionHint adds advice to an error if the connection could not be opened.
func (c *Client) withConnectionHint(err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" && !c.options.IsOriginalDGate {
		return fmt.Errorf("%w (is Caddy running? Set its admin address with --admin or DGATE_ADMIN_API)", err)
	}
	return err
}
