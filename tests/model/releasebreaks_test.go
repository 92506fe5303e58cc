package model

import (
	"os"
	"strings"
	"testing"
)

// knownBreak is a case that shows a difference between two releases, and the start of a line of its diff.
type knownBreak struct{ name, line string }

// knownBreaks lists, for some releases, what has changed since the release before.
var knownBreaks = map[string]map[string]knownBreak{
	"0.6.0": {
		"a hook's header drops a restriction": {
			"hooks/defaults/use/alone/restricted",
			"-client Cache-Control: private",
		},
		"no error page after a refusal":   {"hooks/error-page/use/key/guest", `-client body: "page`},
		"--safe-defaults means more":      {"hooks/none/safe/probe/guest", "+client status: 403"},
		"users share no public response":  {"hooks/none/use/jwt-cache/public-for-bob", "+upstream GET"},
		"a DELETE fails at an idle close": {"hooks/none/use/alone/dropped-delete", "+client status: 502"},
		"a redirect leaves the prefix":    {"hooks/none/use/prefix/redirect-to-route", "+client Location:"},
		"X-Forwarded-Proto is replaced": {
			"hooks/own-proto/use/alone/forwarded",
			"-call 1 X-Forwarded-Proto: https",
		},
		"fetch stops at a redirect":     {"hooks/fetch-read/use/alone/redirect", "-upstream GET /moved"},
		"a hook deletes its own cookie": {"hooks/own-cookie/modules/alone/headers", "-client Set-Cookie: own=1"},
		"a customer gets two quotas":    {"hooks/none/use/quota/token", "-client status: 429"},
	},
	"0.7.0": {
		"a redirect to another application gets the prefix": {
			"hooks/none/use/prefix/redirect-deeper",
			"+client Location:",
		},
		"plans hide variables": {
			"cli/diff-variables-values/text",
			"-stdout     use[1].ip.allow: 192.0.2.0/24",
		},
		"plans hide variables in JSON": {
			"cli/diff-variables-values/json",
			"-stdout json .results[",
		},
		"audit changes its verdict": {"cli/audit/text", "+stdout conditional"},
		"a step's workspace is dropped": {
			"hooks/none/use/provider/same-header",
			"-call 1 Anthropic-Workspace-Id: team",
		},
	},
	"0.9.0": {
		"the error of JSON.parse gets a status": {
			"errors/JSON.parse/same-module",
			"+error enumerable status: number 500",
		},
		"another module sees the properties of an error": {
			"errors/sdk/other-module",
			"+error enumerable code: string key",
		},
	},
	"0.10.0": {
		"setTimeout cuts the response of a Worker that listens to request.signal": {
			"timers/worker-listener-timer/use",
			"+response: 200, aborted",
		},
		"AbortSignal.timeout cuts it too": {
			"timers/worker-listener-timeout/use",
			"+response: 200, aborted",
		},
		"such a Worker serves no more streams than vms": {
			"vms/worker-listener/use",
			"+response 3: 503",
		},
	},
}

// TestKnownBreaksAreFound shows that the comparison can fail. DGATE_KNOWN_BREAKS names the release in DGATE_PROGRAMS.
func TestKnownBreaksAreFound(t *testing.T) {
	release := os.Getenv("DGATE_KNOWN_BREAKS")
	if release == "" {
		t.Skip("DGATE_KNOWN_BREAKS is not set: run bash .ci/run breaks")
	}
	if knownBreaks[release] == nil {
		t.Fatalf("no breaks are known for the release %q", release)
	}

	// Only the scenarios with a known break run, because an old release refuses the input of some others.
	needed := map[string]bool{}
	for _, known := range knownBreaks[release] {
		name, _, _ := strings.Cut(known.name, "/")
		needed[name] = true
	}

	diffs := map[string]string{}
	for name := range needed {
		for _, d := range compareBuilds(t, scenarios[name]) {
			diffs[d.name] = d.diff
		}
	}

	for what, want := range knownBreaks[release] {
		if !strings.Contains(diffs[want.name], "\n"+want.line) {
			t.Errorf("not found: %s. The diff of %s lacks %q:\n%s", what, want.name, want.line, diffs[want.name])
		}
	}
}
