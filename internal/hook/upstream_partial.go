package hook

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// partialResponse is a response that lacks some or all of its body, because the client sent HEAD, a range or a
// condition.
//
// A client must not evade a hook in that way, so the hook is shown the 200 that a plain GET would have got. But the
// request may be signed, and the body may be huge, so it is repeated only once the hook asks for something that is
// missing. If the hook leaves the body and the status alone, the client gets the upstream's first response, with the
// hook's changes to the headers.
type partialResponse struct {
	frame       *frame
	upstreamRes *upstreamResponse
	repeater    *Repeater

	first             http.Response // the upstream's first response as it came, with a copy of the header
	isRange           bool          // first has content, which is unsafe to send if the hook could not check it
	headersIncomplete bool          // first's headers do not describe the whole body, as with a 304
	offset            int64         // the start of a single range, or -1
	size              int64         // the size of the whole body, or -1

	shownAsWhole     bool              // the hook sees the status and length of the whole response
	headersRequested bool              // the headers that first lacks have been requested
	editedHeaders    map[string]bool   // the headers that the hook has set or deleted
	adoptedHeaders   http.Header       // the headers taken from repeated requests
	whole            *repeatedResponse // the response to the repeated GET, or nil
	err              error             // why the repeated GET has failed
	ended            bool              // the hook has returned, so the request can no longer be repeated
}

// contentHeaders differ between a partial response and the whole one, even if both have them.
var contentHeaders = []string{"Content-Type", "Content-Length", "Content-Encoding", "Content-Range"}

// newPartialResponse returns nil if the upstream's response is whole. Otherwise it works out what is known about the
// whole response. If the module is expected to read a body of this content type, the hook is shown the whole response
// from the start. repeater sends the request again, and may be nil.
func newPartialResponse(f *frame, up *upstreamResponse, repeater *Repeater) *partialResponse {
	if repeater == nil {
		return nil
	}

	h := up.resp.Header
	ranged := repeater.isRange(up.originalStatus, h)
	headersIncomplete := repeater.HeadersIncomplete(up.originalStatus, h)
	if !ranged && !headersIncomplete && repeater.request.Method != http.MethodHead {
		return nil
	}

	p := &partialResponse{
		frame:             f,
		upstreamRes:       up,
		repeater:          repeater,
		first:             *up.resp,
		isRange:           ranged,
		headersIncomplete: headersIncomplete,
		offset:            -1,
		size:              -1,
		editedHeaders:     map[string]bool{},
		adoptedHeaders:    http.Header{},
	}
	p.first.Header = h.Clone()

	if ranged {
		var last int64
		// Values that cannot be parsed stay at -1.
		_, _ = fmt.Sscanf(h.Get("Content-Range"), "bytes %d-%d/%d", &p.offset, &last, &p.size)
	} else if !headersIncomplete { // HEAD
		p.size = up.resp.ContentLength
	}

	if headersIncomplete {
		up.contentType = ""
	}
	if up.types.needsWholeResponse(up.contentType) {
		p.showAsWhole()
	}
	return p
}

// showAsWhole makes the response look like the whole one.
func (p *partialResponse) showAsWhole() {
	if p.shownAsWhole {
		return
	}
	p.shownAsWhole = true
	if resp := p.upstreamRes.resp; p.isRange || p.headersIncomplete {
		p.showStatus(http.StatusOK)
		resp.ContentLength = p.size
		setLength(resp.Header, p.size)
		delete(resp.Header, "Content-Range")
	}
}

// showStatus changes the status that counts as the upstream's. One that the hook has set stays.
func (p *partialResponse) showStatus(status int) {
	if !p.upstreamRes.wasSetByScript(p.upstreamRes.resp.StatusCode) {
		p.upstreamRes.setStatus(status)
	}
	p.upstreamRes.originalStatus = status
}

// BeforeWrite implements headers.Watcher.
func (p *partialResponse) BeforeWrite(name string) { p.editedHeaders[name] = true }

// BeforeRead implements headers.Watcher.
func (p *partialResponse) BeforeRead() { p.fetchMissingHeaders() }

// fetchMissingHeaders repeats the request to get the headers that the first response lacks, at most once. p may be nil.
func (p *partialResponse) fetchMissingHeaders() {
	if p == nil || !p.shownAsWhole || !p.headersIncomplete {
		return
	}
	if p.headersRequested || p.ended || p.upstreamRes.bodyReplaced {
		return
	}

	p.headersRequested = true
	res, err := p.repeater.send(p.frame.vm, http.MethodHead, p.upstreamRes.limit)
	if err == nil && res.status == http.StatusOK && res.header.Get("Content-Type") != "" {
		p.adoptHeaders(res.header)
		return
	}
	p.fetchWhole() // not every upstream supports HEAD, and a URL may be signed for GET
}

// fetchWhole repeats the request as a GET, at most once. It sets either p.whole or p.err.
func (p *partialResponse) fetchWhole() {
	if p.whole != nil || p.err != nil {
		return
	}
	if p.ended {
		p.err = repeatError(errors.New("the hook has ended"))
		return
	}

	res, err := p.repeater.send(p.frame.vm, http.MethodGet, p.upstreamRes.limit)
	switch {
	case err != nil:
		p.err = repeatError(err)
	case p.upstreamRes.originalStatus == http.StatusOK && res.status != http.StatusOK:
		// The hook has been shown a 200, so it would take an error page for the content.
		p.err = repeatError(fmt.Errorf("got status %d", res.status))
	default:
		p.whole = res
		p.headersRequested = true
		p.showStatus(res.status)
		p.adoptHeaders(res.header)
	}
}

// adoptHeaders shows the hook the headers of the whole response, without undoing its changes.
func (p *partialResponse) adoptHeaders(whole http.Header) {
	up := p.upstreamRes
	h := up.resp.Header
	p.size = httpmsg.ContentLength(whole)
	up.resp.ContentLength = p.size
	up.contentType = whole.Get("Content-Type")
	up.contentEncoding = whole["Content-Encoding"]

	for _, name := range contentHeaders {
		if !p.editedHeaders[name] {
			copyField(h, whole, name)
		}
	}

	// Other headers are only added. They are remembered, so that restoreFirstResponse can remove them.
	for name, values := range whole {
		perHop := name == "Via" || slices.Contains(FramingHeaders[:], name)
		if h[name] == nil && !p.editedHeaders[name] && !perHop {
			h[name] = values
			p.adoptedHeaders[name] = values
		}
	}

	// Record the validators and digests of the whole body, such as ETag, as the upstream's own, so that they are
	// dropped if the hook replaces the body.
	for i, name := range bodyHeaderNames {
		if up.originalHeaders.values[i] == nil {
			up.originalHeaders.values[i] = whole[name]
		}
	}
}

// wholeBody returns the whole body, still encoded. firstBody is the part that the first response had.
func (p *partialResponse) wholeBody(firstBody []byte) ([]byte, error) {
	if p.offset == 0 && !p.headersIncomplete && int64(len(firstBody)) == p.size { // the range covers everything
		return firstBody, nil
	}
	if limit := p.upstreamRes.limit; limit > 0 && p.size > limit {
		return nil, bodyTooLargeError("upstream", limit)
	}

	p.fetchWhole()
	switch {
	case p.err != nil:
		return nil, p.err
	case p.whole.body.exceeded:
		return nil, bodyTooLargeError("upstream", p.upstreamRes.limit)
	}
	return p.whole.body.data, nil
}

// chooseWholeOrFirst decides whether the client gets the whole body or the first response, after the hook has returned.
func (p *partialResponse) chooseWholeOrFirst() error {
	up := p.upstreamRes
	if !p.shownAsWhole || up.bodyReplaced {
		return nil
	}

	// Work in ctx.waitUntil is waiting for the body, so fetch it while the request can still be repeated. That work
	// gets any error.
	if len(up.bodyWaiters) > 0 && up.originalBody != nil {
		_, _ = p.wholeBody(nil)
	}

	statusChanged := up.wasSetByScript(up.resp.StatusCode)
	bodyless := !bodyAllowed(up.resp.StatusCode) || p.repeater.request.Method == http.MethodHead
	switch {
	case statusChanged && bodyless: // there is no body to send
	case statusChanged, p.mayDifferFromWhole(): // the client gets the whole body
		data, err := up.decodeBody(p.frame, nil)
		if err != nil {
			return err
		}
		up.replaceBody(data)
	case p.isRange && p.err != nil: // even if the hook has caught the error
		return p.err
	default:
		p.restoreFirstResponse()
	}
	return nil
}

// hookEnded records that the hook has returned. p may be nil.
func (p *partialResponse) hookEnded() {
	if p == nil {
		return
	}
	p.ended = true
	if p.upstreamRes.bodyReplaced { // so that a slow client does not keep both bodies in memory
		p.whole = nil
		p.upstreamRes.decoded = nil
	}
}

// mayDifferFromWhole reports whether the hook has read the whole body, and the first response may not be a part of
// that body. The first response must then not be sent, because the hook has not checked it.
func (p *partialResponse) mayDifferFromWhole() bool {
	up := p.upstreamRes
	switch {
	case p.whole == nil || !up.isDecoded:
		return false
	case !p.isRange:
		return !p.headersIncomplete && p.whole.status != p.first.StatusCode
	}

	// up.load.raw is the body of the first response, which is the range.
	containsRange := func(body []byte) bool {
		return p.offset >= 0 && p.offset <= int64(len(body)) && bytes.HasPrefix(body[p.offset:], up.load.raw)
	}
	return !containsRange(p.whole.body.data) && !containsRange(up.decoded) // many servers compress only whole bodies
}

// restoreFirstResponse undoes showAsWhole and adoptHeaders, but keeps the hook's own changes to the headers.
func (p *partialResponse) restoreFirstResponse() {
	resp := p.upstreamRes.resp
	h := resp.Header
	resp.StatusCode = p.first.StatusCode
	resp.Status = p.first.Status
	resp.ContentLength = p.first.ContentLength
	p.upstreamRes.originalStatus = resp.StatusCode

	for name, values := range p.adoptedHeaders {
		if !p.editedHeaders[name] && slices.Equal(h[name], values) {
			delete(h, name)
		}
	}

	isErrorPage := p.headersIncomplete && resp.StatusCode >= http.StatusBadRequest
	isMultipart := p.isRange && p.first.Header["Content-Range"] == nil
	// The hook's Content-Type is meant for the content, and not for an error page or a multipart envelope.
	notContent := isErrorPage || isMultipart
	headersAdopted := p.headersRequested || p.whole != nil
	for _, name := range contentHeaders {
		if notContent || (headersAdopted && !p.editedHeaders[name]) {
			copyField(h, p.first.Header, name)
		}
	}

	copyField(h, p.first.Header, "Content-Range")
	if isErrorPage {
		p.restoreCachingHeaders()
	}
}

// restoreCachingHeaders undoes the hook's caching headers on an error page. With the lifetime that the hook has meant
// for a 200, caches would serve the error to other requests.
func (p *partialResponse) restoreCachingHeaders() {
	h := p.upstreamRes.resp.Header
	for name, values := range h {
		if allowsCaching(name, values) {
			copyField(h, p.first.Header, name)
		}
	}
}

// allowsCaching reports whether a header lets caches reuse a response of any status.
func allowsCaching(name string, values []string) bool {
	if !strings.HasSuffix(name, "Cache-Control") && name != "Surrogate-Control" {
		return strings.HasSuffix(name, "Expires")
	}

	value := strings.ToLower(strings.Join(values, ","))
	has := func(directive string) bool { return strings.Contains(value, directive) }
	return !has("no-store") && slices.ContainsFunc([]string{"max-age", "s-maxage", "public"}, has)
}

// copyField gives a header the values that it has in from, or deletes it.
func copyField(to, from http.Header, name string) {
	if values, ok := from[name]; ok {
		to[name] = values
	} else {
		delete(to, name)
	}
}
