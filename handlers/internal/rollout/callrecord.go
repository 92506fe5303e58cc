package rollout

import (
	"cmp"
	"crypto/sha256"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

// These limit what is recorded of the calls of one request. Each response body is also limited by maxRecordedBody.
const (
	maxRecordedCalls      = 100
	maxRecordedCallBodies = 4 * maxRecordedBody
)

// callTarget is what a call asks for, without the parts that often contain the time or a random value.
type callTarget struct {
	destination string // for reports, so it has no part of the URL that may be secret
	scheme      string // "" for a service
	method      string
	path        string
	redirect    string
	form        string // the range and the conditions
}

// callRequest is the request of a module's call.
type callRequest struct {
	target callTarget
	query  string
	body   string // its digest; "" if there is no body, or if it is not known
	header parts
}

// newCallRequest describes a call, except for its body.
func newCallRequest(call fetch.Call) callRequest {
	r := call.Request
	target := callTarget{
		destination: "service " + call.Service,
		method:      r.Method,
		path:        call.Path,
		redirect:    cmp.Or(call.Redirect, "follow"),
	}
	if call.Service == "" {
		target.destination = r.URL.Host
		target.scheme = r.URL.Scheme
	}
	for _, name := range [...]string{"Range", "If-None-Match", "If-Modified-Since"} {
		target.form += r.Header.Get(name) + "\n"
	}

	header := parts{}
	for name, values := range r.Header {
		header[name] = strings.Join(values, "\n")
	}
	if r.Host != r.URL.Host {
		header["Host"] = r.Host
	}
	return callRequest{target: target, query: normalQuery(r.URL.RawQuery), header: header}
}

// normalQuery returns one spelling for all queries that differ only in their escaping, or in the order of their names.
func normalQuery(raw string) string {
	query, err := url.ParseQuery(raw)
	if err != nil {
		return raw
	}
	return query.Encode()
}

// asksForSame reports whether two requests are equal, apart from their headers.
func (c callRequest) asksForSame(other callRequest) bool {
	return c.target == other.target && c.query == other.query && c.body == other.body
}

// digestOf reads a body to its end, and returns its SHA-256 digest.
func digestOf(body io.Reader) (string, error) {
	digest := sha256.New()
	_, err := io.Copy(digest, body)
	return string(digest.Sum(nil)), err
}

// recordedCall is a call of a live request.
type recordedCall struct {
	request callRequest
	service string                     // or ""
	result  atomic.Pointer[callResult] // nil while the call waits for its response
}

// callResult is the outcome of a recorded call. It has a response or an error, unless the module gave up on the call.
type callResult struct {
	response     *http.Response // without its request and body
	body         *request.BodyRecorder
	hasBody      bool
	redirectedTo *url.URL // or nil
	err          error
	took         time.Duration
}

// callRecord holds the calls that the modules of a live request make, with their responses. It keeps them in memory
// only, and reports show no more of a call than its destination and the names of its headers.
type callRecord struct {
	claim     *memory.Claim
	bodyBytes request.SharedLimit

	mu    sync.Mutex
	calls []*recordedCall
}

func newCallRecord(claim *memory.Claim) *callRecord {
	return &callRecord{claim: claim, bodyBytes: request.SharedLimit{Max: maxRecordedCallBodies}}
}

// Record implements [fetch.Recorder].
func (cr *callRecord) Record(call fetch.Call) func(*http.Response, error) {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	if len(cr.calls) == maxRecordedCalls {
		return nil
	}

	r := call.Request
	recorded := &recordedCall{request: newCallRequest(call), service: call.Service}
	if r.GetBody != nil && r.ContentLength <= maxRecordedBody { // it is in memory, so neither step can fail
		body, _ := r.GetBody()
		recorded.request.body, _ = digestOf(body)
	}
	cr.calls = append(cr.calls, recorded)

	began := time.Now()
	return func(res *http.Response, err error) {
		result := &callResult{took: time.Since(began)}
		switch {
		case err == nil && res.StatusCode != http.StatusSwitchingProtocols:
			cr.keepResponse(result, r, res)
		case r.Context().Err() == nil: // otherwise the error only says that the module gave up
			result.err = err
		}
		recorded.result.Store(result)
	}
}

// keepResponse copies the response to r into result. The body is copied as far as the module reads it.
func (cr *callRecord) keepResponse(result *callResult, r *http.Request, res *http.Response) {
	result.response = &http.Response{
		Status:        res.Status,
		StatusCode:    res.StatusCode,
		Header:        res.Header.Clone(),
		ContentLength: res.ContentLength,
	}
	if res.Request.URL.String() != r.URL.String() {
		result.redirectedTo = res.Request.URL
	}

	result.hasBody = res.Body != http.NoBody
	result.body = request.RecordBody(&res.Body, maxRecordedBody)
	result.body.Claim = cr.claim
	result.body.Shared = &cr.bodyBytes
}

// all returns the calls so far, in the order in which the modules have made them.
func (cr *callRecord) all() []*recordedCall {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	return slices.Clone(cr.calls)
}

// credentials returns the credentials that the calls of a request with the match m have sent. They include those that
// are no stored secrets, such as an access token from an earlier call.
func (cr *callRecord) credentials(m gateway.Match) (values []string) {
	for _, call := range cr.all() {
		values = append(values, withoutScheme(m.ServiceNamed(call.service).SentCredential()))
		values = append(values, call.request.credentials()...)
	}
	return values
}

// credentials returns the values of the headers and query parameters that are named like a credential.
func (c callRequest) credentials() (values []string) {
	for name, value := range c.header {
		if request.MayCarryCredential(name) {
			values = append(values, withoutScheme(value))
		}
	}

	query, _ := url.ParseQuery(c.query) // the result has the parameters that are well-formed
	for name, parameters := range query {
		if request.MayCarryCredential(name) {
			values = append(values, parameters...)
		}
	}

	// Hiding a value such as that of sort_key=id would garble a report.
	const shortestCredential = 6
	return slices.DeleteFunc(values, func(value string) bool { return len(value) < shortestCredential })
}

// withoutScheme returns a credential without a leading word such as Bearer.
func withoutScheme(credential string) string {
	return credential[strings.IndexByte(credential, ' ')+1:]
}

var _ fetch.Recorder = (*callRecord)(nil)
