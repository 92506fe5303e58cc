package stories

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

const goPolicy = "../../examples/go-policy"

func TestGoPolicyExample(t *testing.T) {
	t.Parallel()
	c := runExampleOn(t, goPolicy, harness.NewWithPlugin(t, ""))
	for _, entry := range []string{
		`signature=REDACTED.*"user_id":"ada".*"signed_url":"valid"`,
		`signature=REDACTED.*"policy":"signed-url","signed_url":"invalid","reason":"the signature is missing or wrong"`,
	} {
		if err := c.AwaitLog(entry); err != nil {
			t.Error(err)
		}
	}
}

// The commands work with the policy of a plugin. Here, caddy and dgate-cli lack it, and $PLUGIN has it.
func TestGoPolicyCommands(t *testing.T) {
	t.Parallel()
	c := harness.NewWithPlugin(t, "")
	c.Setenv("PLUGIN", c.Program)
	c.Setenv("LINK_KEY", "correct-horse-battery-staple")
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}

	resources := read(t, goPolicy+"/resources.yaml")
	write(t, filepath.Join(c.Dir, "resources.yaml"), resources)
	write(
		t,
		filepath.Join(c.Dir, "invalid.yaml"),
		strings.Replace(resources, "secret: link-key", "secret: link-key, max_lifetime: 5s", 1),
	)

	write(
		t,
		filepath.Join(c.Dir, "typo.yaml"),
		strings.Replace(resources, "secret: link-key", "secret: link-key, bindip: true", 1),
	)

	write(t, filepath.Join(c.Dir, "links.test.ts"), `import { createHmac } from "node:crypto";
import { expect, gateway, test } from "dgate/test";
const key = "correct-horse-battery-staple", url = "/files/a?user=ada&expires=4102444800";
const gw = gateway("resources.yaml", { env: { LINK_KEY: key }, upstreams: { files: () => new Response("a") } });
test("links", async () => {
  expect((await gw.fetch(url)).status).toBe(403);
  expect((await gw.fetch(url + "&signature=" + createHmac("sha256", key).update(url).digest("hex"))).status).toBe(200);
});`)

	for _, s := range []step{
		{"dgate-cli policy list", "…signed-url … Requires a URL that is signed and has not expired\n…"},
		{"! dgate-cli apply -f invalid.yaml", "…use[0].signed-url.max_lifetime must be at least 1m, not 5s…"},
		{"! dgate-cli apply -f typo.yaml", "…use[0].signed-url.bindip is an unknown option…bind_ip…"},
		{"dgate-cli apply -f resources.yaml", "…+ route default/downloads…"},
		{"dgate-cli explain GET http://$SITE_ADDR/files/a", "…downloads…signed-url…rate-limit…"},
		{"! dgate-cli secret delete link-key", "…a policy of route downloads needs it…"},
		{"dgate-cli secret create link-key data=short", "…the secret link-key must have 16 characters or more…"},
		{"$PLUGIN dgate check -f resources.yaml", "…3 resources are valid…"},
		{"! $PLUGIN dgate check -f invalid.yaml", "…use[0].signed-url.max_lifetime must be at least 1m, not 5s…"},
		{"! caddy dgate check -f resources.yaml", "…unknown policy…"},
		{"$PLUGIN dgate test links.test.ts", "…1 passed…"},
		{"dgate-cli schema resources > schema.json", ""},
	} {
		out, err := c.Command(t.Context(), "sh", "-c", s.command).CombinedOutput()
		if err != nil || !s.matches(string(out)) {
			t.Errorf("$ %s: %v\n%s\nwant\n%s", s.command, err, out, s.output)
		}
	}

	schema, err := jsonschema.NewCompiler().Compile(filepath.Join(c.Dir, "schema.json"))
	if err != nil {
		t.Fatal(err)
	}
	for name, valid := range map[string]bool{"resources.yaml": true, "typo.yaml": false} {
		var file any
		if err := yaml.Unmarshal([]byte(read(t, filepath.Join(c.Dir, name))), &file); err != nil {
			t.Fatal(err)
		}
		if err := schema.Validate(file); (err == nil) != valid {
			t.Errorf("validating %s against the schema: %v", name, err)
		}
	}

	c.Program = "" // the same data directory, without the plugin
	if err := c.Restart(); err != nil {
		t.Fatal(err)
	}
	if response, err := harness.Get(c.Site + "/files/a"); err != nil ||
		response.Status != http.StatusServiceUnavailable {
		t.Errorf("without the plugin: %v, %v; want 503", response, err)
	}
	if events, err := harness.Get(c.Admin + "/dgate/stats/events"); err != nil ||
		!strings.Contains(events.Body, `"policies"`) {
		t.Errorf("no event names the policies: %v, %v", events, err)
	}

	if err := c.AwaitLog(`cannot load a policy.*signed-url`); err != nil {
		t.Error(err)
	}
}
