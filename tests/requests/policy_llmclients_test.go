package requests

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
	"github.com/dgate-io/caddy-dgate/tests/llmtest"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// TestSDKClients runs the real SDKs against the resources of examples/llm, with a route for aliases and one for MCP.
func TestSDKClients(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat("../packages/node_modules"); err != nil {
		t.Skip("the packages are not installed: run `npm ci` in tests/packages")
	}

	example, err := filepath.Abs("../../examples/llm/resources.yaml")
	if err != nil {
		t.Fatal(err)
	}
	openAI, anthropic, local, issuer, mcp := llmtest.New(t, "openai"), llmtest.New(
		t, "anthropic",
	), llmtest.New(t, "local"), openid.New(t), ports.Free(t)

	c := harness.New(
		t,
		strings.NewReplacer(
			"\tdgate {\n", "\tdgate {\nresources \""+example+"\"\nenv OPENAI_URL ANTHROPIC_URL\n", "\tdgate\n",
			"log\ndgate\n",
		).Replace(harness.DefaultCaddyfile),
	)

	_, mcpPort, _ := net.SplitHostPort(mcp)
	for name, value := range map[string]string{
		"OPENAI_URL": openAI.URL, "OPENAI_API_KEY": "openai-key", "ANTHROPIC_URL": anthropic.URL,
		"ANTHROPIC_API_KEY": "anthropic-key",
		"ALICE_KEY":         "key-of-alice-for-this-test", "BOB_KEY": "key-of-bob-for-this-test",
		"SPENT_KEY": "key-of-carol-for-this-test",
		"GATEWAY":   c.Site, "MCP_PORT": mcpPort, "CLIENT_ID": openid.ClientID, "CLIENT_SECRET": openid.ClientSecret,
	} {
		c.Setenv(name, value)
	}

	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	g := &fixture.Gateway{Caddy: c, T: t}
	g.Put("consumer", "carol", fields{"plan": "tiny"})
	g.Put("key", "carol", fields{"consumer": "carol", "value": c.Env()["SPENT_KEY"]})
	g.Put("secret", "local", fields{"data": "local-key"})
	g.Service("local", fields{"credential": fields{"secret": "local"}}, local.URL)
	g.Service("openai", fields{"credential": fields{"secret": "openai"}, "retryOn": []int{429}}, openAI.URL)
	g.Put("route", "aliases", fields{
		"paths": []string{"/aliases/*"}, "rewrite": "/v1/{*}", "service": "openai",
		"use": []fields{fastModelStep(fields{"model": "gpt"}, fields{"service": "local", "model": "qwen"})},
	})

	// The steps of the namespace now skip the MCP route.
	g.Apply(strings.ReplaceAll(
		`{"operations": [{"kind": "namespace", "put": {"name": "default", "use": [{"key-auth": {}, WHEN}, {"llm": {}, WHEN},
		{"rate-limit": {"limit": 2000000, "window": "month", "count": "tokens", "plans": {"tiny": 1}}, WHEN}]}}]}`,
		"WHEN",
		`"when": "!path('*/mcp')"`,
	))

	g.Service("tools", nil, "http://"+mcp)
	g.Put("route", "mcp", fields{
		"paths": []string{"/mcp", "/.well-known/oauth-protected-resource/mcp"}, "service": "tools", "use": []fields{
			fixture.With("jwt", fields{
				"issuer":   issuer.URL,
				"resource": c.Site + "/mcp",
				"claims":   fields{"scope": "tools"},
				"headers":  fields{"X-User": "sub"},
			}),
		},
	})

	script, err := filepath.Abs("../packages/clients.mjs")
	if err != nil {
		t.Fatal(err)
	}
	if out, err := c.Command(t.Context(), "node", script).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	awaitUsage(g, "alice", map[string]llmtest.Tokens{
		"gpt": openAI.Reported("gpt"), "claude": anthropic.Reported("claude"), "qwen": local.Reported("qwen"),
	})
	g.Eventually(func() error {
		if strings.Count(g.Log(), `"estimated":true`) != 2 {
			return errors.New("the log does not have the two aborted streams")
		}
		return nil
	})

	for _, secret := range []string{fixture.LLMPrompt, "openai-key", "anthropic-key", "key-of-"} {
		if strings.Contains(g.Log(), secret) {
			t.Errorf("the log has %q", secret)
		}
	}
}
