package cli_test

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/cli/session"
)

func TestWrongArgumentsGetHints(t *testing.T) {
	sh := newShell(t, nil)
	for line, want := range map[string]string{
		"logs -f":                                "did you mean tail?",
		"help logs":                              "did you mean tail?",
		"-n shop undo 12":                        "did you mean revert?",
		"sync --state kong.yml":                  "did you mean apply?",
		"validate":                               "did you mean caddy dgate check?",
		"plugin list":                            "did you mean policy?",
		"module create hi payload=@hi.ts":        "to send a file: payload@=hi.ts",
		"module create hi payloadFile=hi.ts":     "to send a file: payload@=<file>",
		"secret create s data_file=key.txt":      "to send a file: data@=<file>",
		"collection create c schema=@c.json":     "to send a file: schema@=c.json",
		"collection create c schema:=@c.json":    "to send a file: schema@=c.json",
		"secret create s data:=@not-to-be-shown": "to send a file: data@=<file>",
		"domain create d patterns=a.test cert=@a.pem key=@a.key": "to send a file: cert@=a.pem",
	} {
		if got := sh.run(t, line); got.Code == 0 || !strings.HasSuffix(got.Stderr, want+"\n") {
			t.Errorf("%s: got %+v, want an error that ends with %q", line, got, want)
		}
	}
}

func TestSuggestedCommandsExist(t *testing.T) {
	sh := newShell(t, nil)
	for guess, meant := range session.CommandSynonyms {
		sh.mustRun(t, "help "+meant)
		if got := sh.run(t, guess); got.Code != 1 || !strings.Contains(got.Stderr, meant+"?") {
			t.Errorf("%s: got %+v, want exit code 1 and the suggestion %s", guess, got, meant)
		}
	}
}

func TestWrongFilesGetOneHint(t *testing.T) {
	const route = "routes:\n- name: r\n  paths: [/r]\n  "
	const onlyTheName = `service: a string was expected, not a mapping; write only the name, without "name:"`
	const convert = `, not a resource file; convert it with "dgate-cli import"`

	sh := newShell(t, nil)
	for _, tt := range []struct{ file, want string }{
		{"services: [{name: a, urls: [{url: 'http://a', weight: 3}]}]", "the selection policy weighted_round_robin"},
		{"services: [{name: a, url: 'http://a'}]\n_format_version: '3.0'", "a Kong configuration" + convert},
		{`{"openapi": "3.1.0", "paths": {}}`, "an OpenAPI document" + convert},
		{"edition: 2028\n" + route, "or 2026 for the original DGate's API; a later one needs a newer DGate"},
		{"edition: latest\n" + route, "must be 2027, or 2026 for the original DGate's API"},
		{route + "use: [jwt]", `"- jwt: {}" in YAML, or {"jwt": {}} in JSON; for a module, write "- module: jwt"`},
		{route + "use: [7]", `such as {"cors": {}}`},
		{route + "service: {name: s}", onlyTheName},
		{route + "service:\n    name: s", onlyTheName},
		{route + "hosts: [{host: a.test}]", "hosts: a string was expected, not a mapping"},
		{route + "rewrite: {path}", `needs quotes, as in "{env.NAME}"`},
		{"secrets: [{name: s, data: {name: ada}}]", `needs quotes, as in "{env.NAME}"`},
	} {
		got := sh.applyText(t, tt.file, "", 1).Stderr
		if !strings.HasSuffix(got, tt.want+"\n") || strings.Count(got, "\n") != 1 {
			t.Errorf("apply of %q: got %q, want one error that ends with %q", tt.file, got, tt.want)
		}
	}
}

// runExamples runs the examples in the help of a command, except those that apply a file.
func (sh *shell) runExamples(t *testing.T, command string) {
	t.Helper()
	_, rest, found := strings.Cut(sh.run(t, command+" --help").Stdout, "Examples:\n")
	if !found {
		t.Fatalf("the help of %q has no examples", command)
	}

	examples, _, _ := strings.Cut(rest, "\n\n")
	toArguments := strings.NewReplacer("dgate-cli", "", "'", "", "@=", "@=FILES/")
	for line := range strings.Lines(examples) {
		if !strings.HasPrefix(line, "  #") && !strings.Contains(line, " apply ") {
			sh.mustRun(t, toArguments.Replace(line))
		}
	}
}

var exampleFiles = map[string]string{"hi.ts": "export const requestHandler = () => new Response('hi')"}

func TestExamplesDoNotBlockTheFirstFile(t *testing.T) {
	for _, commands := range [][]string{{""}, {"module create", "route create"}} {
		sh := newShell(t, exampleFiles)
		for _, command := range commands {
			sh.runExamples(t, command)
		}
		sh.applyText(t, editionLine+shopRoute, "", 0)
	}
}

func TestExamplesUseTheCurrentDefaults(t *testing.T) {
	sh := newShell(t, exampleFiles)
	sh.runExamples(t, "namespace create")
	sh.safeNamespace(t, "shop")

	sh.runExamples(t, "module create")
	if got := sh.run(t, "module get hi -o yaml").Stdout; !strings.Contains(got, editionLine) {
		t.Errorf("the example stored the module\n%s\nwant %s", got, editionLine)
	}
}
