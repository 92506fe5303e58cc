package session

import (
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

const acceptFlag = "accept"

// NormalizeFlag makes --ignore another name of --accept.
func NormalizeFlag(_ *pflag.FlagSet, name string) pflag.NormalizedName {
	if name == "ignore" {
		return acceptFlag
	}
	return pflag.NormalizedName(name)
}

// acceptValue collects the values of --accept, for a command other than deploy.
type acceptValue struct {
	options  *lint.Options
	warnings []string // as they were typed

	// words are further values, which name no warning. The last one given is stored in word.
	words []string
	word  *string
}

func (v *acceptValue) Type() string { return "string" }

func (v *acceptValue) String() string { return strings.Join(v.warnings, " ") }

func (v *acceptValue) Set(value string) error {
	if slices.Contains(v.words, value) {
		*v.word = value
		return nil
	}
	v.warnings = append(v.warnings, value)
	return lint.CheckIgnore(ignoreEntry(value, resource.DefaultNamespace)) // -n may not have been parsed yet
}

// AcceptWords lets --accept of cmd also take one of words, which it stores in word. usage is added to the flag's help.
// Call it after [AddWarningFlags].
func AcceptWords(cmd *cobra.Command, word *string, usage string, words ...string) {
	flag := cmd.Flags().Lookup(acceptFlag)
	if v, ok := flag.Value.(*acceptValue); ok {
		v.word = word
		v.words = words
		flag.Usage += "; " + usage
	}
}

// ResolveAccepted passes the values of --accept to the warning options of cmd. Call it once the namespace is selected.
func (s *Session) ResolveAccepted(cmd *cobra.Command) {
	flag := cmd.Flags().Lookup(acceptFlag)
	if flag == nil {
		return
	}

	if v, ok := flag.Value.(*acceptValue); ok {
		namespace := cmp.Or(s.Flags.Namespace, resource.DefaultNamespace)
		for _, value := range v.warnings {
			v.options.Ignore = append(v.options.Ignore, ignoreEntry(value, namespace))
		}
	}
}

// printedByDeploy matches the value that deploy prints for a warning: its rule, perhaps a resource, and a digest.
var printedByDeploy = regexp.MustCompile(`^([\w.-]+)(?::([\w.~%+/-]+))?:[0-9a-f]{6}$`)

// ignoreEntry converts a value of --accept to an entry of [lint.Options.Ignore]. A value that deploy has printed stands
// for its rule and resource, because the server knows no digests. Other values are entries already.
func ignoreEntry(value, namespace string) string {
	match := printedByDeploy.FindStringSubmatch(value)
	if match == nil {
		return value
	}

	rule, escaped := match[1], match[2]
	target, err := url.QueryUnescape(escaped)
	// The ID of a document may end like a digest, as order:123456 does. Only deploy escapes the slash before the ID.
	isDocumentID := strings.HasPrefix(escaped, "document/") && !strings.Contains(escaped, "%2F")

	switch {
	case err != nil || isDocumentID:
		return value
	case target == "":
		return rule
	case target == "namespace": // that of -n
		return rule + ":namespace/" + namespace
	}
	return rule + ":" + target
}
