package condition

import (
	"fmt"
	"math"
	"reflect"
	"strings"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/internal/resource/when"
)

type matcher = caddyhttp.RequestMatcherWithError

// arguments are those of a matcher: strings, or one map.
type arguments struct {
	list   []string
	fields map[string][]string
}

// matchers lists Caddy's matchers that read nothing but the request.
var matchers = map[string]struct {
	example   string
	min, max  int    // how many strings it takes; both are 0 if it takes a map
	liveInput string // what it reads of the connection, if anything; see [Condition.LiveInput]
	build     func(arguments) matcher
}{
	"method": {
		example: "'GET', 'HEAD'", min: 1, max: math.MaxInt,
		build: func(a arguments) matcher { return caddyhttp.MatchMethod(a.list) },
	},
	"path": {
		example: "'/admin/*'", min: 1, max: math.MaxInt,
		build: func(a arguments) matcher { return caddyhttp.MatchPath(a.list) },
	},
	"host": {
		example: "'example.com'", min: 1, max: math.MaxInt,
		build: func(a arguments) matcher { return caddyhttp.MatchHost(a.list) },
	},
	"protocol": {
		example: "'https'", min: 1, max: 1, liveInput: "the protocol",
		build: func(a arguments) matcher { return caddyhttp.MatchProtocol(strings.ToLower(a.list[0])) },
	},
	"client_ip": {
		example: "'10.0.0.0/8'", min: 1, max: math.MaxInt, liveInput: "the address of the client",
		build: func(a arguments) matcher { return &caddyhttp.MatchClientIP{Ranges: a.list} },
	},
	"remote_ip": {
		example: "'10.0.0.0/8'", min: 1, max: math.MaxInt, liveInput: "the address of the client",
		build: func(a arguments) matcher { return &caddyhttp.MatchRemoteIP{Ranges: a.list} },
	},
	"query": {
		example: "{'debug': '1'}",
		build:   func(a arguments) matcher { return newQueryMatcher(a.fields) },
	},
	"header": {
		example: "{'X-Beta': '1'}",
		build:   func(a arguments) matcher { return caddyhttp.MatchHeader(a.fields) },
	},
	"path_regexp": {
		example: "'^/v[12]/'", min: 1, max: 2,
		build: func(a arguments) matcher { return &caddyhttp.MatchPathRE{MatchRegexp: *a.patternMatcher(2)} },
	},
	"header_regexp": {
		example: "'Accept', 'json$'", min: 2, max: 3,
		build: func(a arguments) matcher { return caddyhttp.MatchHeaderRE{a.list[len(a.list)-2]: a.patternMatcher(3)} },
	},
}

// patternMatcher returns a matcher for the last argument, which is a regular expression. If all maxArgs arguments are
// given, the first names its captures.
func (a arguments) patternMatcher(maxArgs int) *caddyhttp.MatchRegexp {
	re := &caddyhttp.MatchRegexp{Pattern: a.list[len(a.list)-1]}
	if len(a.list) == maxArgs {
		re.Name = a.list[0]
	}
	return re
}

// newMatcher checks the arguments that a condition passes to the named matcher, and builds and provisions it.
func newMatcher(ctx caddy.Context, name string, args ref.Val) (matcher, error) {
	spec := matchers[name]
	a, ok := parseArguments(args.(traits.Lister), spec.min, spec.max)
	if !ok {
		return nil, fmt.Errorf("%s takes arguments such as %[1]s(%s)", name, spec.example)
	}

	// An argument may come from the client, and the matcher would expand {env.SECRET} in it. Regular expressions are
	// not expanded, so they may have repeat counts such as {2,3}.
	text := fmt.Sprint(a.list, a.fields)
	takesPattern := strings.HasSuffix(name, "_regexp")
	if hasBraceOutsideRepeatCounts(text) || (strings.Contains(text, "{") && !takesPattern) {
		return nil, when.ErrBrace
	}

	m := spec.build(a)
	if provisioner, ok := m.(caddy.Provisioner); ok {
		return m, provisioner.Provision(ctx)
	}
	return m, nil
}

// parseArguments converts the arguments of a matcher that takes minStrings to maxStrings strings, or one map if
// maxStrings is 0. It reports whether they are valid.
func parseArguments(list traits.Lister, minStrings, maxStrings int) (arguments, bool) {
	if maxStrings == 0 {
		if list.Size() != types.IntOne {
			return arguments{}, false
		}
		fields, err := caddyhttp.CELValueToMapStrList(list.Get(types.IntZero))
		return arguments{fields: fields}, err == nil
	}

	native, err := list.ConvertToNative(reflect.TypeFor[[]string]())
	if err != nil {
		return arguments{}, false
	}
	values := native.([]string)
	return arguments{list: values}, len(values) >= minStrings && len(values) <= maxStrings
}
