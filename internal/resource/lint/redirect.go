package lint

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// parameterReference matches {id} and {path.id}. Its group is the name.
var parameterReference = regexp.MustCompile(`\{(?:path\.|http\.request\.uri\.path\.)?([A-Za-z_][\w-]*)\}`)

// redirectOptions has the options of the policy redirect.
type redirectOptions struct {
	Scheme string `json:"scheme"`
	Host   string `json:"host"`
	Port   int    `json:"port"`
	Path   string `json:"path"`
	Prefix string `json:"prefix"`
	Status int    `json:"status"`
}

// checkRedirect refuses the redirect step at a field of a route if it expects the route's parameters to be expanded.
// Its options are literal, so clients would be sent to /users/%7Bid%7D, and browsers remember a permanent redirect.
func (fs *Findings) checkRedirect(r *resource.Route, step resource.Step, field string) {
	options := redirectOptions{Status: http.StatusFound}
	if err := json.Unmarshal(step.Options, &options); err != nil {
		return // the policy reports invalid options
	}

	var references []string
	target := parameterReference.ReplaceAllStringFunc(cmp.Or(options.Path, options.Prefix), func(text string) string {
		name := parameterReference.FindStringSubmatch(text)[1]
		if !hasParameter(r, name) {
			return text
		}
		references = append(references, text)
		return "{path." + name + "}"
	})

	option, caveat := ".path", ""
	if options.Prefix != "" {
		option, caveat = ".prefix", ", which replaces the whole path"
	}

	if references != nil {
		fs.Add(Defect, field+option, "%s sends %s literally: write caddy: redir * %s{?query} %d%s",
			field, strings.Join(references, " and "), options.origin()+target, options.Status, caveat)
	} else if prefix, ok := strings.CutSuffix(target, "/{*}"); ok {
		fs.Add(Defect, field+option,
			"%s sends {*} literally: write prefix: %s, which keeps the rest of the path", field, cmp.Or(prefix, "/"))
	}
}

// origin returns the target's scheme, host and port for the directive redir, or "" if they are the request's.
func (o redirectOptions) origin() string {
	if o.Scheme == "" && o.Host == "" && o.Port == 0 {
		return ""
	}

	origin := cmp.Or(o.Scheme, "{scheme}") + "://" + cmp.Or(o.Host, "{host}")
	if o.Port != 0 {
		return fmt.Sprintf("%s:%d", origin, o.Port)
	}
	return origin
}

// hasParameter reports whether any path of a route has a parameter, with or without a regular expression.
func hasParameter(r *resource.Route, name string) bool {
	return slices.ContainsFunc(r.Paths, func(path string) bool {
		return strings.Contains(path, "{"+name+"}") || strings.Contains(path, "{"+name+":")
	})
}
