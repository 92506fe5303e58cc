package llm

import (
	"cmp"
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

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/resource/llmapi"
	"github.com/dgate-io/caddy-dgate/internal/web/form"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// call is a request to a model.
type call struct {
	// originalBody is the client's body, and body that of the current attempt. Both are nil once the response has
	// begun, so that an open stream does not keep its prompt in memory.
	originalBody, body atomic.Pointer[[]byte]

	kind               llmapi.Kind
	isForm             bool           // whether the body is multipart/form-data instead of JSON
	model              string         // "" if the provider chooses
	modelMentions      []modelMention // the model names in originalBody
	otherModelSelector string         // what else in the request may select a model, or ""
	wantsStream        bool
	lacksUsage         bool // whether the stream has usage only if the gateway asks for it

	inputEstimate    int  // estimated number of input tokens
	tokenReservation int  // the most tokens that the call may use
	hasPrices        bool // whether an entry of the step has a price
	tier             tier // the provider's service tier that the client asks for; read only with hasPrices

	eventClaims *memory.Claim // see eventReader.claims

	// These belong to the current attempt.
	hideUsage  bool     // whether the stream has a usage chunk that the client did not ask for
	toolModels []string // the provider's names of the mentioned models other than model
}

const modelSyntax = "1 to 200 bytes without control characters"

func isValidModelName(name string) bool {
	return name != "" && len(name) <= 200 &&
		!strings.ContainsFunc(name, func(c rune) bool { return !unicode.IsPrint(c) || c == unicode.ReplacementChar })
}

func badRequest(format string, args ...any) error {
	return policy.Reject(http.StatusBadRequest, format, args...)
}

func modelRequiredError() error {
	return badRequest("model is required, and must be a string of %s.", modelSyntax)
}

// lastPathSegment returns the last segment of the path, such as completions.
func lastPathSegment(r *http.Request) string {
	path := strings.TrimRight(r.URL.Path, "/")
	return strings.ToLower(path[strings.LastIndexByte(path, '/')+1:])
}

// isAnthropic reports whether a request is for Anthropic's API. The path takes precedence over the Anthropic-Version
// header, which a client could add to keep a stream from reporting its usage.
func isAnthropic(r *http.Request) bool {
	switch lastPathSegment(r) {
	case "messages", "count_tokens":
		return true
	case "completions", "responses", "embeddings":
		return false
	}
	return r.Header["Anthropic-Version"] != nil
}

// acceptsStreamOptions reports whether a request is for an API with stream_options. Anthropic and Cohere reject that
// member.
func acceptsStreamOptions(r *http.Request, root gjson.Result, hasMessages bool) bool {
	pathEndsWith := func(end string) bool {
		return slices.ContainsFunc(upstreamPaths(r), func(path string) bool { return strings.HasSuffix(path, end) })
	}

	switch {
	case lastPathSegment(r) == "completions":
		return true
	case hasMessages:
		return !isAnthropic(r) && !pathEndsWith("/messages") && !pathEndsWith("/v2/chat")
	}
	return pathEndsWith("/completions") && root.Get("prompt").Exists()
}

// readCall reads and validates a request's body of at most limit bytes, which is JSON or a form. kind is that of the
// endpoint. It returns nil for a request that cannot use tokens: one that has no body and is not a POST.
func readCall(r *http.Request, kind llmapi.Kind, limit int64) (*call, error) {
	body, err := readBody(r, limit)
	if err != nil {
		return nil, err
	}
	return parseCall(r, kind, body)
}

// parseCall is [readCall] for a body that has been read.
func parseCall(r *http.Request, kind llmapi.Kind, body []byte) (*call, error) {
	if len(body) == 0 && r.Method != http.MethodPost {
		return nil, nil
	}

	// Such a request must not be forwarded as a call, because the client would get the provider's own list of models.
	if kind == llmapi.ListsModels {
		return nil, badRequest("A request for the list of models must not have a body.")
	}
	// Only the endpoints for images and audio accept a form.
	if kind == llmapi.Renders || kind == llmapi.Transcribes {
		if contentType, err := form.ContentTypeOf(r.Header); err == nil && contentType.Media == form.Multipart {
			if contentType.Charset == form.OtherCharset {
				return nil, policy.Reject(http.StatusUnsupportedMediaType, "The form's charset must be UTF-8.")
			}
			contentType.AddQuotes(r.Header)
			return readForm(body, contentType.Boundary, kind)
		}
	}
	return parseJSONCall(r, kind, body)
}

// parseJSONCall validates a JSON body, and works out its model, the other models that it names, and how many tokens to
// reserve.
func parseJSONCall(r *http.Request, kind llmapi.Kind, body []byte) (*call, error) {
	root := gjson.ParseBytes(body)
	if !json.Valid(body) || !root.IsObject() { // unlike gjson, encoding/json bounds the depth
		return nil, badRequest("The request body must be a JSON object.")
	}
	members, err := readCallMembers(root)
	if err != nil {
		return nil, err
	}
	if err := members.check(kind); err != nil {
		return nil, err
	}

	c := &call{
		kind:          kind,
		model:         strings.Clone(members.model.Str),
		wantsStream:   members.stream.Bool(),
		inputEstimate: estimateInput(body, root),
	}
	c.tokenReservation = c.tokensToReserve(members.choices, members.outputLimit)

	const isModelMember, depth = false, 0
	collectedAll := c.collectMentions(root, isModelMember, depth)
	c.otherModelSelector = findOtherModelSelector(r, kind, collectedAll, members.models, members.fallbacks)

	if c.wantsStream && acceptsStreamOptions(r, root, members.messages.Exists()) {
		if c.lacksUsage, err = lacksUsage(members.streamOptions); err != nil {
			return nil, err
		}
	}

	c.originalBody.Store(&body)
	return c, nil
}

// callMembers are the members of a JSON body that the gateway reads.
type callMembers struct {
	model, stream, streamOptions, background, messages, models, fallbacks gjson.Result

	choices     float64 // n, or 0
	outputLimit float64 // the highest of the limits on output tokens, or 0
}

func readCallMembers(root gjson.Result) (callMembers, error) {
	values, err := uniqueMembers(root,
		"model", "stream", "stream_options", "background", "messages", "models", "fallbacks",
		"n", "max_tokens", "max_completion_tokens", "max_output_tokens")
	if err != nil {
		return callMembers{}, err
	}

	// The values are in the order of the names above.
	return callMembers{
		model:         values[0],
		stream:        values[1],
		streamOptions: values[2],
		background:    values[3],
		messages:      values[4],
		models:        values[5],
		fallbacks:     values[6],
		choices:       values[7].Float(),
		outputLimit:   max(values[8].Float(), values[9].Float(), values[10].Float()),
	}, nil
}

// check rejects members that are invalid, or with which the tokens of a call to this kind of endpoint could not be
// counted.
func (m *callMembers) check(kind llmapi.Kind) error {
	modelOmitted := m.model.Type == gjson.Null
	switch {
	case modelOmitted && kind == llmapi.Other: // it may start work whose tokens no response reports, such as a batch
		return badRequest("model is required, because this gateway does not know what this endpoint costs. " +
			"Endpoints without a model, such as batches, need a route without llm.")
	case !modelOmitted && !isValidModelName(m.model.Str):
		return modelRequiredError()
	case m.stream.Type != gjson.Null && !m.stream.IsBool():
		return badRequest("stream must be true or false.")
	case m.background.Type != gjson.Null && m.background.Type != gjson.False:
		return badRequest("This gateway cannot count the tokens of a background response. Remove background.")
	}
	return nil
}

// findOtherModelSelector describes anything besides the JSON member "model" that may select a model, or returns "". A
// step with the option "models" rejects such a call, and tells the client to remove what is described. collectedAll
// says whether all model names in the body were found. models and fallbacks are the body's members of those names.
func findOtherModelSelector(
	r *http.Request, kind llmapi.Kind, collectedAll bool, models, fallbacks gjson.Result,
) string {
	switch {
	case !collectedAll:
		return fmt.Sprintf(
			"options that name more than %d models or are nested more than %d deep", maxMentions, maxDepth,
		)
	case models.Type != gjson.Null: // OpenRouter
		return "models"
	case fallbacks.Type != gjson.Null: // Anthropic
		return "fallbacks"
	case slices.Contains(llmapi.Segments(r.URL.Path), "deployments"): // Azure
		return "the deployment from the path, and use /openai/v1"
	case kind == llmapi.Other && slices.Contains(llmapi.Segments(r.URL.Path), "models"): // Gemini
		return "the model from the path"
	}
	return ""
}

// Bounds of the output that is reserved for a request.
const (
	defaultOutput = 4096
	maxOutput     = 128 << 10
	maxChoices    = 128
)

// tokensToReserve returns how many tokens to reserve for a number of choices with a limit on the output of each. Either
// is 0 if the request does not give it.
func (c *call) tokensToReserve(choices, outputLimit float64) int {
	switch c.kind {
	case llmapi.UsuallyFree:
		return 0
	case llmapi.Embeds:
		return c.inputEstimate
	}

	choiceCount := min(max(clampCount(choices), 1), maxChoices)
	outputPerChoice := min(cmp.Or(clampCount(outputLimit), defaultOutput), maxOutput)
	return c.inputEstimate + choiceCount*outputPerChoice
}

// readBody reads a request body of at most limit bytes. Its errors are rejections for the client.
func readBody(r *http.Request, limit int64) ([]byte, error) {
	if !httpmsg.HasBody(r) {
		return nil, nil
	}
	if httpmsg.IsCompressed(r.Header) {
		return nil, policy.Reject(http.StatusUnsupportedMediaType, "The request body must not be compressed.")
	}

	if r.ContentLength > limit {
		return nil, tooLargeError(limit)
	}

	body, err := request.ReadBody(r, "llm", limit+1) // the extra byte shows that the body is too large
	if errors.Is(err, memory.ErrShort) {
		return nil, err
	}
	if timeout := httpmsg.AsBodyTimeout(err); timeout != nil {
		return nil, timeout
	}
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, tooLargeError(tooLarge.Limit)
	}
	if int64(len(body)) > limit {
		return nil, tooLargeError(limit)
	}
	if err != nil {
		return nil, badRequest("The request body is incomplete.")
	}
	return body, nil
}

func tooLargeError(limit int64) error {
	return policy.Reject(http.StatusRequestEntityTooLarge, "The request body must not be larger than %d bytes.", limit)
}

// uniqueMembers returns the named members of an object, in the order of names. It rejects what the upstream could read
// differently: a repeated name, and one in another letter case, which servers written in Go accept.
func uniqueMembers(object gjson.Result, names ...string) ([]gjson.Result, error) {
	values := make([]gjson.Result, len(names))
	for key, value := range object.ForEach {
		i := slices.IndexFunc(names, func(name string) bool { return strings.EqualFold(name, key.Str) })
		if i < 0 {
			continue
		}
		if values[i].Exists() {
			return values, badRequest("The request body has %s twice.", names[i])
		}
		if key.Str != names[i] && names[i] != strings.ToLower(names[i]) {
			return values, badRequest("%.50q must be written as %s.", key.Str, names[i])
		}
		if key.Str != names[i] {
			return values, badRequest("%s must be written in lower case.", names[i])
		}
		values[i] = value
	}
	return values, nil
}

// lacksUsage reports whether the stream_options of Chat Completions do not ask for a usage chunk.
func lacksUsage(options gjson.Result) (bool, error) {
	if options.Type != gjson.Null && !options.IsObject() {
		return false, badRequest("stream_options must be an object.")
	}
	include, err := uniqueMembers(options, "include_usage")
	return include[0].Type != gjson.True, err
}

// setStreamOptions returns body with a request for a usage chunk if the stream would lack one, or without
// stream_options if the provider does not accept that member. It also sets c.hideUsage.
func (c *call) setStreamOptions(body []byte, providerAccepts bool) ([]byte, error) {
	c.hideUsage = providerAccepts && c.lacksUsage
	switch {
	case c.hideUsage:
		return sjson.SetBytes(body, "stream_options.include_usage", true)
	case !providerAccepts && !c.isForm:
		return sjson.DeleteBytes(body, "stream_options")
	}
	return body, nil
}

// renameModels returns the client's body with each model name replaced by the provider's name for it, which resolve
// returns. It also sets c.toolModels to the provider's names of the mentioned models other than c.model.
func (c *call) renameModels(resolve func(name string) string) (body []byte) {
	clientBody := *c.originalBody.Load()
	copiedUpTo := 0 // how much of clientBody is in body
	c.toolModels = nil

	for _, m := range c.modelMentions {
		name := resolve(m.name)
		if name != m.name {
			body = append(body, clientBody[copiedUpTo:m.start]...)
			body = gjson.AppendJSONString(body, name)
			copiedUpTo = m.end
		}
		if m.name != c.model && isValidModelName(name) {
			c.toolModels = append(c.toolModels, name)
		}
	}

	if body == nil { // no name has changed
		return clientBody
	}
	return append(body, clientBody[copiedUpTo:]...)
}

// prepareRequest turns a copy of the client's request into that of an attempt. It sets the body, and asks for an
// encoding in which the response's tokens can be read.
func (c *call) prepareRequest(out *http.Request, body []byte) {
	c.setBody(out, body)
	out.Header.Del("Expect")
	out.Header.Del("Upgrade")

	// The bearer token of an authenticated user was meant for the gateway, and not for the provider, if it is a JWT.
	// Every JWT begins with eyJ, which is {" in base64.
	if policy.User(out) != "" && strings.Contains(out.Header.Get("Authorization"), " eyJ") {
		out.Header.Del("Authorization")
	}

	if c.wantsStream || !policy.AcceptsGzip(out) {
		out.Header.Set("Accept-Encoding", "identity")
	} else {
		out.Header.Set("Accept-Encoding", "gzip")
	}
}

// setBody makes body that of out, until the response begins.
func (c *call) setBody(out *http.Request, body []byte) {
	c.body.Store(&body)
	out.GetBody = func() (io.ReadCloser, error) {
		if body := c.body.Load(); body != nil {
			return &bodyReader{*body}, nil
		}
		return nil, errors.New("the response has begun")
	}

	out.Body = &bodyReader{body}
	out.ContentLength = int64(len(body))
	out.TransferEncoding = nil
	out.Header.Set("Content-Length", strconv.Itoa(len(body)))
}

// bodyReader reads a body from memory, and releases it at the end.
type bodyReader struct{ rest []byte }

// Read implements [io.Reader].
func (b *bodyReader) Read(p []byte) (int, error) {
	n := copy(p, b.rest)
	b.rest = b.rest[n:]
	if len(b.rest) == 0 {
		b.rest = nil
		return n, io.EOF
	}
	return n, nil
}

// Close implements [io.Closer].
func (*bodyReader) Close() error { return nil }
