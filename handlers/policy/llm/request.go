package llm

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"unicode"

	"github.com/tidwall/gjson"
	"github.com/tidwall/sjson"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
)

// call is a request to a model.
type call struct {
	body         atomic.Pointer[[]byte] // nil once the response has begun, so that an open stream does not keep its prompt
	model        string
	stream       bool
	hideUsage    bool // whether the stream has a usage chunk that the client did not ask for
	free         bool // whether the endpoint only counts tokens
	embedding    bool
	choosesModel string // what else in the request selects a model, or ""
	estimate     int    // of the input tokens
}

const modelSyntax = "1 to 200 bytes without control characters"

func validModel(name string) bool {
	return name != "" && len(name) <= 200 && !strings.ContainsFunc(name, func(c rune) bool { return !unicode.IsPrint(c) || c == unicode.ReplacementChar })
}

func invalid(format string, args ...any) error {
	return policy.Reject(http.StatusBadRequest, format, args...)
}

// endpoint returns the last segment of the path, such as completions.
func endpoint(r *http.Request) string {
	path := strings.TrimRight(r.URL.Path, "/")
	return strings.ToLower(path[strings.LastIndexByte(path, '/')+1:])
}

// isAnthropic reports whether a request is for Anthropic's API. The path comes first, because the client could add the
// header to keep a stream from reporting its usage.
func isAnthropic(r *http.Request) bool {
	switch endpoint(r) {
	case "messages", "count_tokens":
		return true
	case "completions", "responses", "embeddings":
		return false
	}
	return r.Header["Anthropic-Version"] != nil
}

// readCall reads and validates a request. It returns nil for one that cannot use tokens.
func readCall(r *http.Request, limit int64) (*call, error) {
	if r.Header["Upgrade"] != nil && !strings.EqualFold(r.Header.Get("Upgrade"), "h2c") || r.Method == http.MethodConnect {
		return nil, invalid("This gateway cannot count the tokens of a WebSocket. Use HTTP requests.")
	}
	body, err := readBody(r, limit)
	if err != nil || len(body) == 0 && r.Method != http.MethodPost {
		return nil, err
	}
	root := gjson.ParseBytes(body)
	if !json.Valid(body) || !root.IsObject() { // unlike gjson, encoding/json bounds the depth
		return nil, invalid("The request body must be a JSON object.")
	}
	top, err := members(root, "model", "stream", "stream_options", "background", "messages", "models", "fallbacks")
	if err != nil {
		return nil, err
	}
	model, stream, options, background, messages := top[0], top[1], top[2], top[3], top[4]
	switch {
	case model.Type != gjson.String || !validModel(model.Str):
		return nil, invalid("model is required, and must be a string of %s.", modelSyntax)
	case stream.Type != gjson.Null && !stream.IsBool():
		return nil, invalid("stream must be true or false.")
	case background.Type != gjson.Null && background.Type != gjson.False:
		return nil, invalid("This gateway cannot count the tokens of a background response. Remove background.")
	}
	name := endpoint(r)
	c := &call{
		model: strings.Clone(model.Str), stream: stream.Bool(), estimate: new(estimator).add(body),
		free: name == "count_tokens" || name == "input_tokens", embedding: name == "embeddings",
	}
	switch {
	case top[5].Type != gjson.Null: // OpenRouter
		c.choosesModel = "models"
	case top[6].Type != gjson.Null: // Anthropic
		c.choosesModel = "fallbacks"
	case strings.Contains(strings.ToLower(r.URL.Path), "/deployments/"): // Azure
		c.choosesModel = "the deployment from the path, and use /openai/v1"
	}
	if c.stream && (name == "completions" || messages.Exists() && !isAnthropic(r)) {
		if body, c.hideUsage, err = askForUsage(body, options); err != nil {
			return nil, err
		}
	}
	c.body.Store(&body)
	return c, nil
}

func readBody(r *http.Request, limit int64) ([]byte, error) {
	if r.Body == nil || r.Body == http.NoBody {
		return nil, nil
	}
	if encoding := r.Header.Get("Content-Encoding"); encoding != "" && !strings.EqualFold(encoding, "identity") {
		return nil, policy.Reject(http.StatusUnsupportedMediaType, "The request body must not be compressed.")
	}
	var body []byte
	var err error
	if r.ContentLength <= limit {
		body, err = io.ReadAll(io.LimitReader(r.Body, limit+1))
	}
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, tooLargeError(tooLarge.Limit)
	}
	switch {
	case r.ContentLength > limit || int64(len(body)) > limit:
		return nil, tooLargeError(limit)
	case err != nil:
		return nil, invalid("The request body is incomplete.")
	}
	return body, nil
}

func tooLargeError(limit int64) error {
	return policy.Reject(http.StatusRequestEntityTooLarge, "The request body must not be larger than %d bytes.", limit)
}

// members returns the named members of an object. It rejects what the upstream could read differently: a repeated name,
// and one in another letter case, which servers written in Go accept.
func members(object gjson.Result, names ...string) (values []gjson.Result, err error) {
	values = make([]gjson.Result, len(names))
	object.ForEach(func(key, value gjson.Result) bool {
		switch i := slices.IndexFunc(names, func(name string) bool { return strings.EqualFold(name, key.Str) }); {
		case i < 0:
		case values[i].Exists():
			err = invalid("The request body has %s twice.", names[i])
		case key.Str != names[i]:
			err = invalid("%s must be written in lower case.", names[i])
		default:
			values[i] = value
		}
		return err == nil
	})
	return values, err
}

// askForUsage makes a stream of Chat Completions end with a usage chunk, and reports whether the client had not.
func askForUsage(body []byte, options gjson.Result) (_ []byte, added bool, err error) {
	if options.Type != gjson.Null && !options.IsObject() {
		return nil, false, invalid("stream_options must be an object.")
	}
	include, err := members(options, "include_usage")
	if err != nil || include[0].Type == gjson.True {
		return body, false, err
	}
	if body, err = sjson.SetBytes(body, "stream_options.include_usage", true); err != nil {
		return nil, false, fmt.Errorf("set stream_options: %w", err)
	}
	return body, true, nil
}

// request prepares a copy of the client's request for one attempt.
func (c *call) request(out *http.Request, model string) (*http.Request, error) {
	body := *c.body.Load()
	if model != c.model {
		var err error
		if body, err = sjson.SetBytes(body, "model", model); err != nil {
			return nil, fmt.Errorf("set model: %w", err)
		}
		c.body.Store(&body)
		c.model = model
	}
	out.GetBody = func() (io.ReadCloser, error) {
		if body := c.body.Load(); body != nil {
			return &bodyReader{*body}, nil
		}
		return nil, errors.New("the response has begun")
	}
	out.Body, out.ContentLength, out.TransferEncoding = &bodyReader{body}, int64(len(body)), nil
	out.Header.Set("Content-Length", strconv.Itoa(len(body)))
	out.Header.Del("Expect")
	out.Header.Del("Upgrade")
	if policy.User(out) != "" && strings.Contains(out.Header.Get("Authorization"), " eyJ") { // a JWT for the gateway
		out.Header.Del("Authorization")
	}
	if c.stream || !policy.AcceptsGzip(out) {
		out.Header.Set("Accept-Encoding", "identity")
	} else {
		out.Header.Set("Accept-Encoding", "gzip")
	}
	return out, nil
}

// bodyReader reads a body from memory, and releases it at the end.
type bodyReader struct{ rest []byte }

// Read implements [io.Reader].
func (b *bodyReader) Read(p []byte) (int, error) {
	n := copy(p, b.rest)
	if b.rest = b.rest[n:]; len(b.rest) == 0 {
		b.rest = nil
		return n, io.EOF
	}
	return n, nil
}

// Close implements [io.Closer].
func (*bodyReader) Close() error { return nil }
