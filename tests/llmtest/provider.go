// Package llmtest is a mock of the APIs of OpenAI and Anthropic.
package llmtest

import (
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// Header is the request header with options, in the form of a query:
//
//	status=429  respond with this error, unless the option only names another provider
//	only=name   see status
//	words=1000  the number of text events; default 3
//	hang        after the text of a stream, or before any other response, wait until the client has left
//	cut         break off after the text of a stream
//	late        send the usage chunk of Chat Completions 20 ms after the last text
//	gzip        compress the response, whatever the request accepts
const Header = "X-Mock"

// Tokens are counts that a provider has reported. Input includes Cached.
type Tokens struct{ Input, Cached, Output int }

// Provider is a server that runs until the test ends. It requires its name followed by "-key" as the API key.
type Provider struct {
	*httptest.Server
	name string

	mu       sync.Mutex
	requests []string
	reported map[string]Tokens
}

// New starts a provider.
func New(t testing.TB, name string) *Provider {
	p := &Provider{name: name, reported: map[string]Tokens{}}
	p.Server = httptest.NewServer(p)
	t.Cleanup(func() {
		p.CloseClientConnections()
		p.Close()
	})
	return p
}

// Requests returns the bodies that the provider has received, cut to 4 KiB.
func (p *Provider) Requests() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clip(p.requests)
}

// Reported returns the sum of the tokens of a model's complete responses.
func (p *Provider) Reported(model string) Tokens {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.reported[model]
}

type object = map[string]any

// exchange is a request and its response.
type exchange struct {
	Model         string
	Stream        bool
	Tools         []any
	StreamOptions struct {
		IncludeUsage bool `json:"include_usage"`
	} `json:"stream_options"`

	w       http.ResponseWriter
	r       *http.Request
	body    io.Writer
	options url.Values
	words   int
	tokens  Tokens
}

// ServeHTTP implements [http.Handler].
func (p *Provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	x := &exchange{w: w, r: r, body: w, words: 3}
	x.options, _ = url.ParseQuery(r.Header.Get(Header))
	if words, err := strconv.Atoi(x.options.Get("words")); err == nil {
		x.words = words
	}

	body, _ := io.ReadAll(r.Body)
	p.mu.Lock()
	p.requests = append(p.requests, string(body[:min(len(body), 4<<10)]))
	n := len(p.requests)
	p.mu.Unlock()
	x.tokens = Tokens{Input: 1000 + n, Cached: 512 + n%7, Output: 70 + x.words + n%5}

	respond := map[string]func(){
		"/v1/chat/completions": x.chat, "/v1/responses": x.responses, "/v1/embeddings": x.embeddings,
		"/v1/messages": x.messages, "/v1/messages/count_tokens": x.countTokens,
	}[r.URL.Path]

	status, _ := strconv.Atoi(x.options.Get("status"))
	switch {
	case r.Header.Get("Authorization") != "Bearer "+p.name+"-key" && r.Header.Get("X-Api-Key") != p.name+"-key":
		p.fail(w, http.StatusUnauthorized)
	case status != 0 && (!x.options.Has("only") || x.options.Get("only") == p.name):
		p.fail(w, status)
	case r.URL.Path == "/v1/models":
		x.json(object{"object": "list", "data": []any{object{"id": p.name, "object": "model"}}})
	case respond == nil || json.Unmarshal(body, x) != nil:
		p.fail(w, http.StatusBadRequest)

	default:
		if x.options.Has("gzip") || strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
			w.Header().Set("Content-Encoding", "gzip")
			compressed := gzip.NewWriter(w)
			defer compressed.Close() //nolint:errcheck // the client has left
			x.body = compressed
		}
		respond()
		p.mu.Lock()
		defer p.mu.Unlock()
		sum := p.reported[x.Model]
		p.reported[x.Model] = Tokens{
			sum.Input + x.tokens.Input, sum.Cached + x.tokens.Cached, sum.Output + x.tokens.Output,
		}
	}
}

func (p *Provider) fail(w http.ResponseWriter, status int) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Failed", p.name)
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"error":{"message":"%s says %d","type":"mock"}}`, p.name, status)
}

// interrupt applies the options hang and cut.
func (x *exchange) interrupt() {
	if x.options.Has("hang") {
		<-x.r.Context().Done()
	}
	if x.options.Has("hang") || x.options.Has("cut") {
		panic(http.ErrAbortHandler)
	}
}

func (x *exchange) json(value object) {
	x.interrupt()
	x.w.Header().Set("Content-Type", "application/json")
	out := json.NewEncoder(x.body)
	out.SetIndent("", "  ")
	_ = out.Encode(value) //nolint:errchkjson // the client has left
}

// event sends an event with a value, or with a string as it is. The member type also names the event.
func (x *exchange) event(value any) {
	x.w.Header().Set("Content-Type", "text/event-stream; charset=utf-8")
	name := ""
	if o, ok := value.(object); ok {
		if o["type"] != nil {
			name = fmt.Sprintf("event: %s\n", o["type"])
		}
		value, _ = json.Marshal(o) //nolint:errchkjson // it has only plain values
	}

	fmt.Fprintf(x.body, "%sdata: %s\n\n", name, value)
	if compressed, ok := x.body.(*gzip.Writer); ok {
		_ = compressed.Flush()
	}
	_ = http.NewResponseController(x.w).Flush()
}
