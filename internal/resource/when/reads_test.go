package when

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

func TestReadsFindsRequestParts(t *testing.T) {
	for source, want := range map[string]policyinfo.Parts{
		``:                                       0,
		`true`:                                   0,
		`method('GET') || {method} == 'PUT'`:     policyinfo.Method,
		`path_regexp('^/api(/.*)$')`:             policyinfo.Path,
		`{path.id} == 'header(x)'`:               policyinfo.Path,
		`{query.file} == 'client_ip'`:            policyinfo.Query,
		`{uri}.contains('x')`:                    policyinfo.Path | policyinfo.Query,
		`{header.X-Remote-Path} != ''`:           policyinfo.Headers,
		`{cookie.a} == {host}`:                   policyinfo.Headers | policyinfo.Host,
		`{client_ip} == {remote_host}`:           policyinfo.Client,
		`{tls_client_subject} != {tls_version}`:  policyinfo.Client | policyinfo.Connection,
		`'a' in {http.auth.user.cognito:groups}`: policyinfo.User,
		`{http.dgate.route} == {re.1}`:           policyinfo.Route | policyinfo.Captures,

		`{vars.tier} == 'gold'`:      policyinfo.Unknown,
		`{http.dgate.cache} == 'a'`:  policyinfo.Unknown,
		`{http.request.body} == 'a'`: policyinfo.Unknown,
		`file('/a')`:                 policyinfo.Unknown,
		`other`:                      policyinfo.Unknown,
		`req.path()`:                 policyinfo.Unknown,
		`ph(req, 'a' + 'b') == ''`:   policyinfo.Unknown,
		`path(`:                      policyinfo.Unknown,
	} {
		if got := Reads(source).Parts; got != want {
			t.Errorf("%s: parts %b, want %b", source, got, want)
		}
	}
}

func TestReadsFindsParameterAndHeaderNames(t *testing.T) {
	got := Reads(`header({'x-b': '1'}) && header_regexp('n', 'X-a', '.') && query({'q': '*'}) &&
		{path.id} == {query.p} && {cookie.c} == {header.x-B} && {path.0} == {file.ext}`)
	got.Parts, got.Placeholders = 0, nil
	want := policyinfo.Reads{
		Params: []string{"id"}, QueryParams: []string{"p", "q"}, Headers: []string{"X-A", "X-B"},
		Cookies:      []string{"c"},
		SetsCaptures: true,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}

	if !Reads(`header({{query.name}: '1'})`).ComputedNames {
		t.Error("a computed name went unnoticed")
	}
}

func TestComparedStrings(t *testing.T) {
	for source, want := range map[string]string{
		`path('/a/*', '/b') && header({'X': '/c'})`:    "/a/* /b",
		`'/a' == {path} || {path} in ['/c', '/b']`:     "/a /b /c",
		`(true ? {path} : '') == (true ? '/a' : '/b')`: "/a /b",
		`path_regexp('name', '^/api(/.*)$')`:           "/api/*",
		`{path}.matches('^/(admin|api)/?$')`:           "/admin /admin/ /api /api/",
		`path_regexp('^/v[12]/[a-f]+/\\d{2}$')`:        "/v1/*/* /v2/*/*",
		`path_regexp('(?i)^/Admin')`:                   "/admin",
		`path_regexp('^(/Docs)+$')`:                    "/Docs*",
		`path_regexp('(')`:                             "",
	} {
		var got []string
		for _, c := range Reads(source).Comparisons {
			got = append(got, c.Value)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, want %s", source, got, want)
		}
	}
}

// The check of spellings needs each word of a pattern, however many ways there are to combine them.
func TestManyAlternativesKeepTheirWords(t *testing.T) {
	var pattern strings.Builder
	for i := range 100 {
		fmt.Fprintf(&pattern, "/(Left%dx|Right%[1]dx)", i)
	}

	var shapes []string
	for _, c := range Reads("path_regexp('" + pattern.String() + "')").Comparisons {
		shapes = append(shapes, c.Value)
	}
	if len(shapes) > 100*maxCombinations {
		t.Errorf("%d shapes", len(shapes))
	}

	for i := range 100 {
		if word := fmt.Sprintf("Right%dx", i); !strings.Contains(strings.Join(shapes, " "), word) {
			t.Errorf("%s is missing", word)
		}
	}
}

func FuzzReads(f *testing.F) {
	f.Add(`path_regexp('p', '^/(a|b)*[cd]{2}$') && {header.a} in ['x', {query.b}] ? header({'a': 'b'}) : !query()`)
	f.Fuzz(func(t *testing.T, source string) {
		// The router calls Reads for stored conditions, so a panic would stop every node.
		if _, err := Parse(source); !analyze(source).IsKnownToRead(policyinfo.Unknown) && err != nil {
			t.Errorf("%q is invalid, but has known reads: %v", source, err)
		}
	})
}
