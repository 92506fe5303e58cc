package cli_test

import (
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/cli"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func TestGeneratedValueIsShown(t *testing.T) {
	sh := newShell(t, nil)
	sh.mustRun(t, "consumer mk ada")
	for kind, field := range map[string]string{"key": "consumer=ada", "token": "role=read"} {
		for _, format := range []string{"json", "yaml", "table", "value"} {
			name := strings.Repeat(format, 10) // the value is wider than a table cell
			got := sh.run(t, kind+" mk "+name+" "+field+" -o "+format)
			hash, err := resource.HashValue(regexp.MustCompile(`dgate_\w+`).FindString(got.Stdout))
			if err != nil || !strings.Contains(sh.run(t, kind+" get "+name).Stdout, hash) {
				t.Errorf("%s as %s: %+v, %v", kind, format, got, err)
			}
			if format == "value" && !regexp.MustCompile(`^dgate_\w+\n$`).MatchString(got.Stdout) {
				t.Errorf("%s: want only the value, got %q", kind, got.Stdout)
			}
		}

		r, closed := io.Pipe()
		r.Close()
		code := cli.Run(t.Context(), []string{"--admin", sh.url, kind, "mk", "lost", field}, nil, closed, io.Discard)
		if got := sh.run(t, kind+" get lost"); code != 1 || got.Code != 1 {
			t.Errorf("%s to a closed pipe: exit code %d, then %+v", kind, code, got)
		}
	}
}

func shellWithResources(t *testing.T) *shell {
	t.Helper()
	sh := newShell(t, nil)
	sh.mustRun(
		t, "ns mk prod", "svc mk shop urls=http://a", "svc mk stock urls=http://a -n prod",
		"rt mk r paths=/ methods=GET service=shop",
		"sec mk k data=a", "col mk c", `doc mk d1 collection=c data:={"a":1}`, "doc mk d␣2 collection=c data:=2",
	)
	return sh
}

// A dry run changes nothing, and predicts the result of the command.
func TestVerbDryRun(t *testing.T) {
	sh := shellWithResources(t)
	for _, tt := range []struct{ line, want string }{
		{"svc set shop retries=1", "retries: 3 → 1"},
		{"svc set shop retries=1", "nothing to change"},
		{"svc set shop retries=-1", "retries must be"},
		{"sec set k data=hunter2", "~ secret default/k"},
		{`doc set d1 collection=c data:={"b":2} expiresAt=2999-01-01`, "~ document default/c/d1"},
		{"doc set d1 collection=c expiresAt=", "~ document default/c/d1"},
		{"svc rm shop", "still linked: r"},
		{"svc rm absent", "not found"},
		{"rt rm r -o json", `"results"`},
		{"doc rm --all collection=c", "2 to delete"},
	} {
		before := sh.run(t, "changelog")
		got := sh.run(t, tt.line+" --dry-run")
		if out := got.Stdout + got.Stderr; !strings.Contains(out, tt.want) || strings.Contains(out, "hunter2") {
			t.Errorf("%s: %+v, want %q", tt.line, got, tt.want)
		}
		if sh.run(t, "changelog") != before {
			t.Errorf("%s: the dry run changed the store", tt.line)
		}
		if actual := sh.run(t, tt.line); actual.Code != got.Code {
			t.Errorf("%s: %+v, but the dry run gave %+v", tt.line, actual, got)
		}
	}
}

func TestCompleteNames(t *testing.T) {
	sh := shellWithResources(t)
	program := cli.Program{LookupEnv: emptyEnv}
	for word, want := range map[string]int{"s": 1, "name=s": 0} {
		if got, _ := program.Complete(t.Context(), []string{"svc", "get", "--admin", sh.url}, word); len(got) != want {
			t.Errorf("%s as a Caddy command: %q, want %d", word, got, want)
		}
	}

	for line, want := range map[string]string{
		"svc get s":                    "shop\n:4",
		"svc get -V -n prod s":         "stock\n:4",
		"svc rm namespace=prod name=":  "name=stock\n:4",
		"svc ls -n p":                  "prod\n:4",
		"rt set r service=":            "service=shop\n:4",
		"doc get collection=c d":       "d1\n:4",
		"tail --route r":               "r\n:4",
		"tail --auth prompt --route r": ":4",
		"history service s":            "shop\n:4",
		"rollback service shop --to=":  `\d+\n:36`,
		"revert 1":                     `(\d+\n)+:36`,
	} {
		if got := sh.run(t, "__completeNoDesc "+line); !regexp.MustCompile("^" + want + "\n$").MatchString(got.Stdout) {
			t.Errorf("%s: %+v, want %q", line, got, want)
		}
	}
}

func TestCommandSuggestions(t *testing.T) {
	sh := newShell(t, nil)
	for _, tt := range []struct {
		line, want string
		code       int
	}{
		{"-n prod get routes", "did you mean route list?", 1},
		{"describe svc shop", "did you mean service get?", 1},
		{"route delete -f resources.yaml", "diff --prune -f resources.yaml", 1},
		{"key get k -o value", "is for key create", 1},
		{"route describe r", "did you mean get?", 3},
		{"route create -f resources.yaml", "run dgate-cli apply -f resources.yaml", 1},
	} {
		if got := sh.run(t, tt.line); got.Code != tt.code || !strings.Contains(got.Stderr, tt.want) {
			t.Errorf("%s: %+v, want %q", tt.line, got, tt.want)
		}
	}
}
