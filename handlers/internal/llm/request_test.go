package llm

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/handlers/policy/policytest"
	services "github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
)

func init() { policy.Register(Spec()) }

const chat = "/v1/chat/completions"

func TestRequestsAreRewrittenOrRejected(t *testing.T) {
	handler, err := policytest.Load(
		t,
		"llm",
		`{"models": {"a": [{}], "far": [{"service": "s", "stream_options": false}], "fast": [{"model": "b\""}]}, "max_body": "64KiB"}`,
		nil,
	)
	if err != nil {
		t.Fatal(err)
	}

	for _, tt := range []struct {
		path, header, body string
		status             int
		want               string // the upstream's body, or a part of the reason
	}{
		{chat, "", ` { "n":1.0, "model" : "a" }`, 200, ` { "n":1.0, "model" : "a" }`},
		{
			chat,
			"",
			`{"metadata":{"model":"fast"}, "mod\u0065l": "f\u0061st", "n": 12345678901234567890}`,
			200,
			`{"metadata":{"model":"fast"}, "mod\u0065l": "b\"", "n": 12345678901234567890}`,
		},
		{
			chat,
			"",
			`{"model":"a","stream":true}`,
			200,
			`{"model":"a","stream":true,"stream_options":{"include_usage":true}}`,
		},
		{
			chat,
			"Anthropic-Version: 1",
			`{"model":"a","stream":true,"stream_options":null}`,
			200,
			`{"model":"a","stream":true,"stream_options":{"include_usage":true}}`,
		},
		{
			"/chat",
			"",
			`{"model":"a","messages":[],"stream":true,"stream_options":{"include_usage":false,"x":1}}`,
			200,
			`{"model":"a","messages":[],"stream":true,"stream_options":{"include_usage":true,"x":1}}`,
		},
		{
			"/v1/messages",
			"",
			`{"model":"a","messages":[],"stream":true}`,
			200,
			`{"model":"a","messages":[],"stream":true}`,
		},
		{
			"/v1/responses",
			"",
			`{"model":"a","stream":true,"background":false}`,
			200,
			`{"model":"a","stream":true,"background":false}`,
		},
		{chat, "", `{"model":"far","stream":true}`, 200, `{"model":"far","stream":true}`},
		{chat, "", `{"model":"far","stream":true,"stream_options":{}}`, 200, `{"model":"far","stream":true}`},
		{
			chat,
			"",
			` { "tools": [ 1, { "model" : "fast" } ], "model":"fast"}`,
			200,
			` { "tools": [ 1, { "model" : "b\"" } ], "model":"b\""}`,
		},
		{
			chat,
			"",
			`{"model":"a","input":[ {"model":"c", "tools": [{"model":"fast"}]}]}`,
			200,
			`{"model":"a","input":[ {"model":"c", "tools": [{"model":"b\""}]}]}`,
		},
		{
			chat,
			"",
			`{"model":"a","tools":[{"type":"function","parameters":{"model":"c"}}]}`,
			200,
			`{"model":"a","tools":[{"type":"function","parameters":{"model":"c"}}]}`,
		},
		{chat, "", `{"model":"a","tools":[{"model":"a","Model":"b"}]}`, 404, `"b" is not available`},
		{
			chat,
			"",
			`{"model":"a","tools":[{"type":"advisor","parameters":{"other_models":["b"]}}]}`,
			404,
			`"b" is not available`,
		},
		{chat, "", `{"model":"a","moderation":{"model":"b"}}`, 404, `"b" is not available`},
		{chat, "", `{"model":"a","tools":[{"model":"far"}]}`, 400, "different providers"},
		{chat, "", `{"x":` + strings.Repeat("[", 20) + strings.Repeat("]", 20) + `,"model":"a"}`, 400, "nested"},
		{"/v1/responses/1/cancel", "", `{"model":"a"}`, 403, "allow_stored"},
		{"/v1/models/b:generateContent", "", `{"model":"a"}`, 400, "Remove the model from the path"},
		{chat, "", ``, 400, "must be a JSON object"},
		{chat, "", `[{"model":"a"}]`, 400, "must be a JSON object"},
		{chat, "", `{"model":"a"} {"model":"b"}`, 400, "must be a JSON object"},
		{
			chat,
			"",
			`{"model":"a","x":` + strings.Repeat("[", 20000) + strings.Repeat("]", 20000) + "}",
			400,
			"must be a JSON object",
		},
		{chat, "", `{}`, 400, "model is required"},
		{chat, "", `{"model":["a"]}`, 400, "model is required"},
		{chat, "", `{"model":"a\n"}`, 400, "model is required"},
		{chat, "", `{"model":"a","mod\u0065l":"b"}`, 400, "has model twice"},
		{chat, "", `{"model":null,"model":"a"}`, 400, "has model twice"},
		{chat, "", `{"Model":"b","model":"a"}`, 400, "model must be written in lower case"},
		{chat, "", `{"model":"a","ſtream":true}`, 400, "stream must be written in lower case"},
		{chat, "", `{"model":"a","stream":1}`, 400, "stream must be true or false"},
		{chat, "", `{"model":"a","stream":true,"stream_options":[]}`, 400, "stream_options must be an object"},
		{
			chat,
			"",
			`{"model":"a","stream":true,"stream_options":{"include_usage":true,"include_usage":false}}`,
			400,
			"has include_usage twice",
		},
		{"/v1/responses", "", `{"model":"a","background":true}`, 400, "background"},
		{"/v1/realtime", "Upgrade: websocket", ``, 400, "WebSocket"},
		{chat, "", `{"model":"a","models":["b"]}`, 400, "Remove models"},
		{"/v1/messages", "", `{"model":"a","fallbacks":[{"model":"b"}]}`, 400, "Remove fallbacks"},
		{"/openai/deployments/b/chat/completions", "", `{"model":"a"}`, 400, "Remove the deployment"},
		{chat, "", `{"model":"b"}`, 404, `"b" is not available. Use one of: a, far, fast.`},
		{chat, "", `{"model":"a"}` + strings.Repeat(" ", 64<<10), 413, "65536 bytes"},
		{chat, "Content-Encoding: gzip", `{"model":"a"}`, 415, "compressed"},
	} {
		// with and without a length
		for _, body := range []io.Reader{strings.NewReader(tt.body), io.MultiReader(strings.NewReader(tt.body))} {
			r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, tt.path, body)
			if name, value, ok := strings.Cut(tt.header, ": "); ok {
				r.Header.Set(name, value)
			}

			result := policytest.Serve(r, handler)
			if result.Code != tt.status {
				t.Errorf("POST %.80s = %d %s; want %d %s", tt.body, result.Code, result.Reason, tt.status, tt.want)
				continue
			}
			if tt.status != http.StatusOK {
				if !strings.Contains(result.Reason, tt.want) {
					t.Errorf("POST %.80s: reason %q, want it to contain %q", tt.body, result.Reason, tt.want)
				}
				continue
			}

			sent, _ := io.ReadAll(result.Upstream.Body)
			if string(sent) != tt.want {
				t.Errorf("POST %s: the upstream got %s, want %s", tt.body, sent, tt.want)
			}
			if got := result.Upstream.ContentLength; got != int64(len(sent)) {
				t.Errorf("POST %s: the upstream got Content-Length %d, want %d", tt.body, got, len(sent))
			}
		}
	}
}

// login authenticates every request.
type login struct{}

func (l *login) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	policy.Authenticate(r, l, map[string]string{"sub": "ada"})
	return next.ServeHTTP(w, r)
}

// The provider gets a client's own key, but not its token for the gateway.
func TestAuthorization(t *testing.T) {
	handler, err := policytest.Load(t, "llm", `{}`, nil)
	if err != nil {
		t.Fatal(err)
	}

	for sent, want := range map[string]string{
		"Bearer sk-own": "Bearer sk-own", "Bearer eyJhbGciOiJFUzI1NiJ9.e30.x": "",
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, chat, strings.NewReader(`{"model":"a"}`))
		r.Header.Set("Authorization", sent)
		if got := policytest.Serve(r, new(login), handler).Upstream.Header.Get("Authorization"); got != want {
			t.Errorf("%s: the provider got %q", sent, got)
		}
	}
}

func TestOptions(t *testing.T) {
	for options, want := range map[string]string{
		`{"models": {}}`:                         "llm.models must have a model",
		`{"models": {"a": []}}`:                  "llm.models.a must be a list of 1 to 10 entries",
		`{"models": {"a": null}}`:                "llm.models.a must be a list of 1 to 10 entries",
		`{"models": {"": [{}]}}`:                 `llm.models has the name ""`,
		`{"models": {"a": [{"model": "\n"}]}}`:   "llm.models.a[0].model must be",
		`{"models": {"a": [{"services": "b"}]}}`: `llm.models.a[0] has the unknown member "services"`,
		`{"models": {"a": ["b"]}}`:               "llm.models",
		`{"models": {"a": "b"}}`:                 "models",
		`{"max_body": -1}`:                       "max_body",
	} {
		if _, err := policytest.Load(t, "llm", options, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", options, err, want)
		}
	}
}

func TestEstimateInput(t *testing.T) {
	const short = ` { "model": "a-long-name", "stream": true, "stream_options": {"include_usage": true}, "input" : "Say hello."}`
	if got := estimateInput([]byte(short), gjson.Parse(short)); got != 3 {
		t.Errorf("a short prompt has %d tokens, want 3", got)
	}

	for name, tt := range map[string]struct {
		body string
		want int
	}{
		"text":         {strings.Repeat("abc ", 100_000), 100_000},
		"other script": {strings.Repeat("日", 100_000), 75_000},
		"escaped text": {strings.Repeat(`\u65e5`, 100_000), 75_000},
		"escaped plus": {strings.Repeat(`Ab\u002B\/`, 10_000), 2048},
		"image":        {strings.Repeat("Ab+/", 100_000), 2048},
	} {
		if got := new(estimator).add([]byte(tt.body)); got != tt.want {
			t.Errorf("%s: %d tokens, want %d", name, got, tt.want)
		}
	}
}

// A hung entry gets three requests, then one probe at growing intervals, and all again once it responds.
func TestHungEntryIsSkippedAndProbed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		handler, err := policytest.Load(t, "llm", `{"models": {"a": [{"model": "big"}, {"model": "small"}]}}`, nil)
		if err != nil {
			t.Fatal(err)
		}

		p := new(hangingProvider)
		for i, tt := range []struct {
			pause time.Duration
			hangs bool
			want  int
		}{{0, true, 3}, {time.Second, true, 1}, {time.Second, true, 0}, {time.Second, false, 10}} {
			time.Sleep(tt.pause)
			*p = hangingProvider{hangs: tt.hangs}
			for range 10 {
				r := httptest.NewRequestWithContext(
					t.Context(), http.MethodPost, chat, strings.NewReader(`{"model":"a"}`),
				)
				if result := policytest.Serve(r, handler, p); result.Code != http.StatusOK {
					t.Fatalf("round %d: POST = %d %s, want 200 from either entry", i, result.Code, result.Reason)
				}
			}
			if p.asked != tt.want {
				t.Errorf("round %d: the first entry got %d requests, want %d", i, p.asked, tt.want)
			}
		}
	})
}

// hangingProvider stands for the proxy to a service whose model big may hang.
type hangingProvider struct {
	hangs bool
	asked int
}

func (p *hangingProvider) ServeHTTP(_ http.ResponseWriter, r *http.Request, _ caddyhttp.Handler) error {
	state := request.StateOf(r)
	if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), "big") {
		p.asked++
		if p.hangs {
			time.Sleep(time.Minute)
			state.LastFault = &services.Fault{Err: io.EOF}
			return caddyhttp.Error(http.StatusGatewayTimeout, io.EOF)
		}
	}
	state.OnResult(&http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: http.NoBody}, nil)
	return nil
}
