package llm

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/tests/llmtest"
)

const (
	eventStream = "text/event-stream"
	plainJSON   = "application/json"
)

// response is a successful one of a provider.
type response struct {
	media, encoding string
	body            []byte
}

// throughMeter sends the parts of a body through a meter, for a request whose input is estimated at 7 tokens.
func (r response) throughMeter(hideUsage bool, parts ...[]byte) (client *httptest.ResponseRecorder, _ policy.Usage) {
	client = httptest.NewRecorder()
	m := newMeter(client, &call{wantsStream: hideUsage, hideUsage: hideUsage, inputEstimate: 7}, nil)
	m.Header().Set("Content-Type", r.media)
	m.Header().Set("Content-Encoding", r.encoding)
	m.WriteHeader(http.StatusOK)

	for _, part := range parts {
		buffer := bytes.Clone(part)
		_, _ = m.Write(buffer)
		clear(buffer) // a proxy reuses it
	}

	m.end()
	return client, append(m.counts.usageByModel(m.call), usage{})[0].Usage
}

func (r response) replace(old, with string) response {
	r.body = bytes.ReplaceAll(r.body, []byte(old), []byte(with))
	return r
}

func (r response) gzipped() response {
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	_, _ = z.Write(r.body)
	_ = z.Close()
	return response{r.media, "gzip", out.Bytes()}
}

// mockResponse returns a response of the mock with a tool call, and the tokens that it reports.
func mockResponse(t testing.TB, path string, stream bool, words int) (response, policy.Usage) {
	provider, w := llmtest.New(t, "mock"), httptest.NewRecorder()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, path, strings.NewReader(fmt.Sprintf(
		`{"model":"m","stream":%t,"stream_options":{"include_usage":true},"tools":[{"usage":{"input_tokens":9999}}]}`,
		stream)))

	r.Header.Set("X-Api-Key", "mock-key")
	r.Header.Set(llmtest.Header, fmt.Sprint("words=", words))
	provider.ServeHTTP(w, r)
	reported := provider.Reported("m")
	return response{media: w.Header().Get("Content-Type"), body: w.Body.Bytes()}, policy.Usage{
		Input: reported.Input, Cached: reported.Cached, Output: reported.Output,
		CacheWrite: map[string]int{"/v1/messages": 100}[path],
	}
}

// TestSplitAtAnyByte: the count is the provider's and the client gets the same bytes, wherever a response is split.
func TestSplitAtAnyByte(t *testing.T) {
	for _, path := range []string{"/v1/chat/completions", "/v1/responses", "/v1/messages", "/v1/embeddings"} {
		for _, stream := range []bool{false, true} {
			plain, want := mockResponse(t, path, stream, 1)
			for name, r := range map[string]response{
				"plain": plain, "gzip": plain.gzipped(), "CRLF": plain.replace("\n", "\r\n"),
				"spaces": plain.replace(`"usage":`, `"usage" : `),
			} {
				check := func(parts ...[]byte) {
					if client, got := r.throughMeter(false, parts...); got != want ||
						!bytes.Equal(client.Body.Bytes(), r.body) {
						t.Fatalf(
							"%s, stream %t, %s, split after %d: %+v, want %+v; the client got\n%s", path, stream, name,
							len(parts[0]), got, want, client.Body,
						)
					}
				}

				for at := range r.body {
					check(r.body[:at], r.body[at:])
				}
				check(slices.Collect(slices.Chunk(r.body, 1))...)
			}
		}
	}
}

// TestHiddenUsage: a client that did not ask for usage gets all other events, each as soon as it is complete.
func TestHiddenUsage(t *testing.T) {
	plain, want := mockResponse(t, "/v1/chat/completions", true, 1)
	for _, end := range []string{"\n", "\r\n"} {
		r := plain.replace("\n", end)
		events := strings.SplitAfter(string(r.body), end+end)
		visible := slices.DeleteFunc(slices.Clone(events), func(e string) bool {
			return strings.Contains(e, `"choices":[]`)
		})
		if len(visible) != len(events)-1 {
			t.Fatal("the mock has sent no usage chunk")
		}

		for _, r := range []response{r, r.gzipped()} {
			for at := range r.body {
				client, got := r.throughMeter(true, r.body[:at], r.body[at:])
				if got != want {
					t.Fatalf(
						"%q, split after %d: usage %+v, want %+v; the client got\n%s",
						r.encoding, at, got, want, client.Body,
					)
				}
				if wantBody := strings.Join(visible, ""); client.Body.String() != wantBody {
					t.Fatalf("%q, split after %d: the client got\n%s\nwant\n%s", r.encoding, at, client.Body, wantBody)
				}
				if encoding := client.Header().Get("Content-Encoding"); encoding != "" {
					t.Fatalf("%q, split after %d: Content-Encoding = %q, want none", r.encoding, at, encoding)
				}
			}
		}

		for _, encoding := range []string{"", "gzip"} {
			client := httptest.NewRecorder()
			m := newMeter(client, &call{wantsStream: true, hideUsage: true}, nil)
			m.Header().Set("Content-Type", eventStream)
			m.Header().Set("Content-Encoding", encoding)
			z := gzip.NewWriter(m)

			for _, event := range visible {
				if encoding == "" {
					_, _ = io.WriteString(m, event)
				} else if _, err := io.WriteString(z, event); err != nil {
					t.Fatalf("compressing an event: %v", err)
				} else if err := z.Flush(); err != nil {
					t.Fatalf("flushing a compressed event to the meter: %v", err)
				}
				if !strings.HasSuffix(client.Body.String(), event) {
					t.Fatalf("%q: this event waits for the next, want it sent at once: %s", encoding, event)
				}
			}

			m.end()
		}
	}
}

// TestMediaTypes: the media type of a stream changes neither its count nor what the client gets.
func TestMediaTypes(t *testing.T) {
	for _, path := range []string{"/v1/chat/completions", "/v1/responses", "/v1/messages"} {
		for _, stream := range []bool{false, true} { // some servers ignore stream
			r, want := mockResponse(t, path, stream, 1)
			if !stream {
				r = r.replace("\n", "") // so that it is also one JSON line
			}

			r.body = append([]byte("\n"), r.body...)
			labeled, _ := r.throughMeter(stream, r.body)
			for _, r.media = range []string{"", plainJSON, "text/plain", "application/x-ndjson"} {
				for _, r := range []response{r, r.gzipped()} {
					client, got := r.throughMeter(true, slices.Collect(slices.Chunk(r.body, 1))...)
					if got != want || client.Body.String() != labeled.Body.String() {
						t.Errorf(
							"%s as %q, %q: %+v, want %+v; the client got\n%s", path, r.media, r.encoding, got, want,
							client.Body,
						)
					}
				}
			}
		}
	}
}

func TestUnusualResponses(t *testing.T) {
	stream := func(body string) response { return response{media: eventStream, body: []byte(body)} }
	object := func(body string) response { return response{media: plainJSON, body: []byte(body)} }
	lines := func(body string) response { return response{media: "application/x-ndjson", body: []byte(body)} }
	events := func(data ...string) string { return "data: " + strings.Join(data, "\n\ndata: ") + "\n\n" }
	estimated := func(output int) policy.Usage { return policy.Usage{Input: 7, Output: output, Estimated: true} }
	const text = `data: {"choices":[{"delta":{"content":"abcdefgh"}}],"usage":null}` + "\n\n"

	for name, tt := range map[string]struct {
		response
		want policy.Usage
	}{
		"HTML":             {response{media: "text/html", body: []byte("<p>hello</p>")}, estimated(3)},
		"no usage":         {object(`{"a":{"usage":{"prompt_tokens":1}}}`), estimated(9)},
		"empty usage":      {object(`{"usage":{}}`), estimated(3)},
		"not numbers":      {object(`{"usage":{"prompt_tokens":"1","total_tokens":-1}}`), estimated(13)},
		"truncated":        {object(`{"usage":{"prompt_tokens":1`), estimated(7)},
		"unknown encoding": {response{eventStream, "br", []byte("abcdefgh")}, estimated(2)},
		"invalid gzip":     {response{plainJSON, "gzip", []byte("this is not gzip")}, estimated(4)},
		"huge count":       {object(`{"usage":{"prompt_tokens":1e300}}`), policy.Usage{Input: policy.MaxUsage}},
		"reasoning in total": {
			object(`{"usage":{"prompt_tokens":1,"completion_tokens":2,"total_tokens":9}}`),
			policy.Usage{Input: 1, Output: 8},
		},
		"both forms of cached": {
			object(
				`{"usage":{"prompt_tokens":9,"prompt_tokens_details":{"cached_tokens":5},"cache_read_input_tokens":5}}`,
			),
			policy.Usage{Input: 9, Cached: 5},
		},
		"compaction": {
			object(
				`{"usage":{"input_tokens":1,"output_tokens":2,"iterations":[{"type":"compaction","input_tokens":10,"output_tokens":20},{"type":"message","input_tokens":1,"output_tokens":2}]}}`,
			),
			policy.Usage{Input: 11, Output: 22},
		},
		"turns of one model": {
			object(`{"usage":{"input_tokens":30,"output_tokens":2,"iterations":[` +
				`{"type":"message","input_tokens":10},{"type":"message","input_tokens":20,"output_tokens":2}]}}`),
			policy.Usage{Input: 30, Output: 2},
		},
		"declined partway": {object(declinedAfter(500)), policy.Usage{Input: 30, Output: 502}},
		"declined partway, streamed": {
			stream(events(`{"message":{"usage":{"input_tokens":10,"output_tokens":1}}}`, declinedAfter(500))),
			policy.Usage{Input: 30, Output: 502},
		},
		"declined before any output": {object(declinedAfter(0)), policy.Usage{Input: 20, Output: 2}},
		"only compaction, streamed": {
			stream(events(
				`{"message":{"usage":{"input_tokens":100}}}`,
				`{"usage":{"output_tokens":0,"iterations":[{"type":"compaction","input_tokens":100,"output_tokens":1}]}}`,
			)),
			policy.Usage{Input: 100, Output: 1},
		},
		"audio":               {response{media: "audio/mpeg", body: []byte("abcdefgh")}, estimated(0)},
		"image without usage": {object(`{"b64_json":"` + strings.Repeat("A", 1<<20) + `"}`), estimated(2052)},
		"zeros, then aborted": {
			stream(strings.Replace(text, "null", `{"prompt_tokens":0,"completion_tokens":0}`, 1)), estimated(6),
		},
		"usage, then aborted": {
			stream(strings.Replace(text, "null", `{"prompt_tokens":5,"completion_tokens":1}`, 1) + text),
			policy.Usage{Input: 5, Output: 8, Estimated: true},
		},
		"aborted chat": {stream(text + text + `data: {"choi`), estimated(8)},
		"aborted response": {
			stream(`data: {"type":"response.output_text.delta","delta":"abcd\"fgh","logprobs":[]}` + "\n\n"),
			estimated(7),
		},
		"aborted message": {
			stream(`data: {"message":{"usage":{"input_tokens":3,"cache_read_input_tokens":2,"output_tokens":1}}}` +
				"\n\n" +
				`data: {"type":"content_block_delta","delta":{"type":"text_delta","text":"abcdefgh"}}` + "\n\n"), policy.Usage{Input: 5, Cached: 2, Output: 6, Estimated: true},
		},
		"usage beside choices": {
			stream(`data: {"choices":[{"delta":{}}],"usage":{"prompt_tokens":1,"completion_tokens":2}}`),
			policy.Usage{Input: 1, Output: 2},
		},
		"several data lines": {
			stream(": comment\ndata:{\"usage\":\ndata: {\"prompt_tokens\":1}}\n\n"), policy.Usage{Input: 1},
		},
		"usage in the text": {
			stream(`data: {"choices":[{"delta":{"content":"\"usage\":{\"prompt_tokens\":1}"}}]}` + "\n\n"),
			estimated(14),
		},
		"error":    {object(`{"error":{"code":502}}`), policy.Usage{}},
		"no error": {object(`{"error":null}`), estimated(4)},
		"error event": {
			stream(events(`{"choices":[{"delta":{"role":"assistant"}}]}`, `{"error":{"code":502}}`)), policy.Usage{},
		},
		"failed response": {
			stream(events(`{"type":"response.failed","response":{"error":{},"usage":null}}`)), policy.Usage{},
		},
		"error after text": {stream(text + events(`{"error":{}}`)), estimated(6)},
		"error with usage": {
			stream(events(`{"error":{},"choices":[],"usage":{"prompt_tokens":3}}`)), policy.Usage{Input: 3},
		},
		"Mistral": {
			object(`{"usage":{"prompt_tokens":9,"num_cached_tokens":5}}`), policy.Usage{Input: 9, Cached: 5},
		},
		"Groq": {
			stream(text + events(`{"x_groq":{"usage":{"prompt_tokens":9,"completion_tokens":1}}}`)),
			policy.Usage{Input: 9, Output: 1},
		},
		"Voyage": {object(`{"usage":{"total_tokens":9}}`), policy.Usage{Input: 9}},
		"Cohere": {
			stream(events(`{"delta":{"usage":{"tokens":{"input_tokens":9,"output_tokens":1},"cached_tokens":5}}}`)),
			policy.Usage{Input: 9, Cached: 5, Output: 1},
		},
		"Cohere's images": {
			object(`{"meta":{"billed_units":{"input_tokens":9,"image_tokens":20}}}`), policy.Usage{Input: 29},
		},
		"Cohere's v1 stream": {
			response{
				media: "application/stream+json",
				body: []byte(
					`{"text":"a"}` + "\n" + `{"response":{"text":"a","meta":{"billed_units":{"input_tokens":9}}}}`,
				),
			},
			policy.Usage{Input: 9},
		},
		"Gemini": {
			object(
				`{"usage":{"total_input_tokens":9,"total_output_tokens":1,"total_thought_tokens":2,"total_tokens":12}}`,
			),
			policy.Usage{Input: 9, Output: 3},
		},
		"Gemini's stream": {
			response{media: eventStream, body: []byte(
				`data: {"candidates":[{"text":"a"}],"usageMetadata":{"promptTokenCount":9}}` + "\n\n" +
					`data: {"candidates":[{"text":"b"}],"usageMetadata":{"promptTokenCount":9,` +
					`"candidatesTokenCount":2}}`,
			)},
			policy.Usage{Input: 9, Output: 2},
		},
		"aborted Gemini": {
			response{media: eventStream, body: []byte(
				`data: {"candidates":[{"text":"a"}],"usageMetadata":{"promptTokenCount":9}}` + "\n\n",
			)},
			policy.Usage{Input: 9, Output: 5, Estimated: true},
		},
		"Ollama": {
			object(`{"prompt_eval_count":9,"done":true,"eval_count":1}`), policy.Usage{Input: 9, Output: 1},
		},
		"Ollama's stream": {
			lines(`{"response":"a"}` + "\n" + `{"response":"b","prompt_eval_count":9,"eval_count":5}`),
			policy.Usage{Input: 9, Output: 5},
		},
		"aborted Ollama": {
			lines(strings.Repeat(`{"model":"llama","message":{"role":"assistant","content":"a"}}`+"\n", 3)),
			estimated(7),
		},
		"aborted completion": {stream(events(`{"choices":[{"text":"abcdefgh"}]}`)), estimated(6)},
		"aborted audio": {
			stream(strings.Repeat(
				events(`{"choices":[{"delta":{"audio":{"data":"`+strings.Repeat("A", 6400)+`"}}}]}`), 10,
			)),
			estimated(24),
		},
		"aborted search": {
			stream(events(`{"choices":[{"delta":{"annotations":[{"content":"a long page"}],"content":"abcd"}}]}`)),
			estimated(5),
		},
		"aborted numbers": {stream(events(`{"delta":{"text":"12 * 34 = 408"}}`)), estimated(12)},
		"aborted tool call": {
			stream(events(`{"type":"content_block_start","content_block":{"type":"tool_use","name":"f"}}`)),
			estimated(36),
		},
		"encrypted reasoning": {
			stream(
				events(
					`{"type":"response.output_item.done","item":{"encrypted_content":"` + strings.Repeat("A", 2000) +
						`"}}`,
				),
			),
			estimated(104),
		},
		"resumed tool call": {
			stream(events(`{"message":{"stop_reason":"tool_use","usage":{"input_tokens":0,"output_tokens":0}}}`)),
			policy.Usage{},
		},
		"streamed compaction": {stream(events(`{"message":{"usage":{"input_tokens":10,"cache_read_input_tokens":90}}}`,
			`{"usage":{"input_tokens":1,"output_tokens":2,"iterations":[{"type":"compaction","input_tokens":10,"cache_read_input_tokens":90}]}}`)), policy.Usage{Input: 101, Cached: 90, Output: 2}},
		"not events": {stream("\x00\xff\r\r\ndata: ]]\"usage\":"), estimated(0)},
	} {
		for _, hide := range []bool{false, tt.encoding != "gzip"} { // hiding needs valid gzip
			client, got := tt.throughMeter(hide, tt.body)
			if got != tt.want || !bytes.Equal(client.Body.Bytes(), tt.body) {
				t.Errorf("%s, hide %t: %+v, want %+v; the client got %q", name, hide, got, tt.want, client.Body)
			}
		}
	}
}

// TestLargeResponses: neither an endless event nor a large object is kept in memory.
func TestLargeResponses(t *testing.T) {
	filler := bytes.Repeat([]byte("0"), 1<<20)
	object := &objectReader{counts: new(responseCounts)}
	_, _ = io.WriteString(object, `{"usage":{"prompt_tokens":1},"data":`)
	_, _ = object.Write(filler)
	_ = object.Close()
	if cap(object.member) > 1<<10 || object.counts.input != 1 {
		t.Errorf("the reader of an object keeps %d bytes, and has counted %+v", cap(object.member), object.counts)
	}

	var client bytes.Buffer
	events := &eventReader{counts: new(responseCounts), client: &client}
	for range maxEvent/len(filler) + 1 {
		_, _ = events.Write(filler)
	}
	if cap(events.partial) > maxRetainedBuffer || client.Len() != maxEvent+len(filler) {
		t.Errorf("the reader of events keeps %d bytes, and has sent %d", cap(events.partial), client.Len())
	}
}

func TestMislabeledStreamWithByteOrderMark(t *testing.T) {
	r, _ := mockResponse(t, "/v1/chat/completions", true, 1)
	_, want := r.throughMeter(true, r.body)
	r.media, r.body = plainJSON, append([]byte("\uFEFF"), r.body...)
	for at := range 5 {
		if _, got := r.throughMeter(true, r.body[:at], r.body[at:]); got != want {
			t.Errorf("split after %d: %+v, want %+v", at, got, want)
		}
	}
}

func FuzzMeter(f *testing.F) {
	for _, path := range []string{"/v1/chat/completions", "/v1/responses", "/v1/messages"} {
		for _, stream := range []bool{false, true} {
			r, _ := mockResponse(f, path, stream, 1)
			f.Add(r.body, uint(100), stream, stream)
		}
	}

	f.Add([]byte(" id: 1\n\n"), uint(1), false, true)
	f.Add([]byte(` data: {"choices":[],"usage":{"prompt_tokens":3}}`), uint(1), false, true)
	f.Fuzz(func(t *testing.T, body []byte, at uint, stream, hide bool) {
		r := response{media: plainJSON, body: body}
		at %= uint(len(body) + 1)
		if stream {
			r.media = eventStream
		}

		whole, want := r.throughMeter(hide, body)
		split, got := r.throughMeter(hide, body[:at], body[at:])
		if got != want {
			t.Fatalf("split after %d: usage %+v, want %+v as in one piece", at, got, want)
		}
		if got.Input < 0 || got.Output < 0 {
			t.Fatalf("split after %d: usage %+v, want no negative count", at, got)
		}
		if whole.Body.String() != split.Body.String() {
			t.Fatalf("split after %d: the client got %q, want %q as in one piece", at, split.Body, whole.Body)
		}

		if hide && bytes.Contains(body, []byte(`usage"`)) {
			return // the meter may have removed an event
		}
		if !bytes.Equal(whole.Body.Bytes(), body) {
			t.Fatalf("with no usage to hide, the client got %q, want %q", whole.Body, body)
		}
	})
}

// BenchmarkEvents reads a stream of 1,000 events.
func BenchmarkEvents(b *testing.B) {
	r, _ := mockResponse(b, "/v1/chat/completions", true, 1000)
	events := bytes.SplitAfter(r.body, []byte("\n\n"))
	b.ReportAllocs()
	for b.Loop() {
		reader := &eventReader{counts: new(responseCounts), client: io.Discard}
		for _, event := range events {
			_, _ = reader.Write(event)
		}
	}
}

// declinedAfter returns Anthropic's usage for a fallback, whose first model has declined after some tokens of output.
func declinedAfter(output int) string {
	return `{"usage":{"input_tokens":20,"output_tokens":2,"iterations":[` +
		`{"type":"message","input_tokens":10,"output_tokens":` + strconv.Itoa(output) + `},` +
		`{"type":"fallback_message","input_tokens":20,"output_tokens":2}]}}`
}
