package urlpath_test

import (
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

func parse(t *testing.T, target string) *url.URL {
	t.Helper()
	u, err := url.ParseRequestURI(target)
	if err != nil {
		t.Fatal(err)
	}
	return u
}

func TestNormalize(t *testing.T) {
	tests := map[string]struct{ normal, value string }{
		"/a/b":       {"/a/b", "/a/b"},
		"/%61":       {"/a", "/a"},
		"/a%2Fb":     {"/a%2Fb", "/a/b"},
		"/a%2fb":     {"/a%2Fb", "/a/b"},
		"/a%252Fb":   {"/a%252Fb", "/a%2Fb"},
		"/a%25252Fb": {"/a%25252Fb", "/a%252Fb"},
		"/100%25":    {"/100%", "/100%"},
		"/100%25%2F": {"/100%%2F", "/100%/"},
		"/%2525":     {"/%2525", "/%25"},
		"/ü/%C3%BC":  {"/ü/ü", "/ü/ü"},
		"/a(1)!%28":  {"/a(1)!(", "/a(1)!("},
	}

	for target, want := range tests {
		t.Run(target, func(t *testing.T) {
			u := parse(t, target)
			if got := urlpath.NormalOf(u); got != want.normal {
				t.Errorf("NormalOf = %q, want %q", got, want.normal)
			}
			if got := urlpath.Normalize(target); got != want.normal {
				t.Errorf("Normalize = %q, want %q", got, want.normal)
			}
			if got := urlpath.DecodeNormal(want.normal); got != want.value {
				t.Errorf("DecodeNormal = %q, want %q", got, want.value)
			}
		})
	}
}

// Two paths have one normal form exactly if they are equal segment by segment when these are decoded.
func FuzzNormal(f *testing.F) {
	f.Add("/a%2Fb", "/a%252Fb")
	f.Add("/%25%32F", "/%2F")
	f.Add("/%2525", "/%25")
	f.Add("/%61", "/a")

	f.Fuzz(func(t *testing.T, a, b string) {
		segments := func(target string) (normal, decoded string) {
			u, err := url.ParseRequestURI(target)
			if err != nil || !strings.HasPrefix(target, "/") || strings.Contains(target, "?") {
				t.Skip()
			}
			if got := urlpath.DecodeNormal(urlpath.NormalOf(u)); got != u.Path {
				t.Errorf("Value(Normal(%q)) = %q, want %q", target, got, u.Path)
			}

			var all []string
			for segment := range strings.SplitSeq(target, "/") {
				text, err := url.PathUnescape(segment)
				if err != nil {
					t.Skip()
				}
				all = append(all, text)
			}

			return urlpath.NormalOf(u), strings.Join(all, "\x00/\x00")
		}

		normalA, decodedA := segments(a)
		normalB, decodedB := segments(b)
		if (normalA == normalB) != (decodedA == decodedB) {
			t.Errorf("%q is %q, %q is %q", a, normalA, b, normalB)
		}
	})
}

func TestClean(t *testing.T) {
	tests := map[string]string{
		"/": "/", "/a//b": "/a//b", "//": "//", "/a/./b": "/a/b", "/a/../b": "/b", "/a/b/..": "/a/", "/a/.": "/a/",
		"/..": "/", "/../../a": "/a", "/a/%2e%2E/b%2Fc": "/b%2Fc", "/a//../b": "/a/b", "/a..": "/a..", "/...": "/...",
	}
	for path, want := range tests {
		if got := urlpath.Clean(path); got != want {
			t.Errorf("Clean(%q) = %q, want %q", path, got, want)
		}
	}
}

func TestRespell(t *testing.T) {
	tests := map[string]struct{ before, path, want string }{
		"nothing":                         {"/a%2Fb", "/a/b", "/a%2Fb"},
		"something before":                {"/a%2Fb/c('d')", "/v2/a/b/c('d')", "/v2/a%2Fb/c('d')"},
		"something less":                  {"/files/a%2fb", "/a/b", "/a%2fb"},
		"one segment":                     {"/files/..%2Fb/x", "/v2/../b", "/v2/..%2Fb"},
		"another order":                   {"/a%2Fb/c%2Fd", "/c/d/a/b", "/c%2Fd/a%2Fb"},
		"twice":                           {"/a%2Fb/a%2Fb", "/x/a/b/a/b", "/x/a%2Fb/a%2Fb"},
		"its text comes earlier":          {"/a/b/a%2Fb", "/v2/a/b/a/b", "/v2/a/b/a%2Fb"},
		"the same, and something after":   {"/a/b/a%2Fb", "/a/b/a/b/raw", "/a/b/a%2Fb/raw"},
		"a slash among empty segments":    {"/a//%2F//b", "/v2/a/////b", "/v2/a//%2F//b"},
		"another letter case":             {"/Files/A%2FB", "/files/a/b", "/files/a%2Fb"},
		"the end of another segment":      {"/old%2Fpath", "/new/path", "/new/path"},
		"new text":                        {"/a", "/ü b/?*", "/%C3%BC%20b/%3F%2A"},
		"the star alone":                  {"/a%2Fb", "/*", "/%2A"},
		"what scripts see of broken text": {"/%FFa/b", "/v2/\uFFFDa/b", "/v2/%FFa/b"},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			if got := urlpath.EscapeKeepingSpelling(parse(t, tt.before), tt.path); got != tt.want {
				t.Errorf("Respell(%q, %q) = %q, want %q", tt.before, tt.path, got, tt.want)
			}
		})
	}
}

func TestEscapedSuffix(t *testing.T) {
	for n, want := range []string{"", "b", "%2Fb", "a%2Fb", "/a%2Fb", "/a%2Fb"} {
		if got := urlpath.EscapedSuffix("/a%2Fb", n); got != want {
			t.Errorf("EscapedSuffix(%d) = %q, want %q", n, got, want)
		}
	}
}

// HasHiddenDots agrees with a server that decodes the path, takes backslashes for slashes and drops parameters.
func TestHasHiddenDots(t *testing.T) {
	parts := strings.Fields(". .. a / ; %2e %2F %5c %3B %25 2F")
	var walk func(path string, depth int)
	walk = func(path string, depth int) {
		decoded, _ := url.PathUnescape(path)
		want := slices.ContainsFunc(strings.Split(
			strings.ReplaceAll(decoded, `\`, "/"), "/",
		), func(segment string) bool {
			name, _, _ := strings.Cut(segment, ";")
			return name == "." || name == ".."
		})
		if got := urlpath.HasHiddenDots(path); got != want {
			t.Fatalf("%s: got %t", path, got)
		}

		for _, part := range parts[:len(parts)*min(depth, 1)] {
			walk(path+part, depth-1)
		}
	}

	walk("/", 5)
}
