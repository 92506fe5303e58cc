package lint

import (
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// These rules are about commands and admin requests, not about what they store.
var (
	UnknownParameter = define("unknown-parameter",
		"A query parameter of an admin request is unknown or has no effect.",
		"Correct or remove it.")
	IneffectiveFlag = define("ineffective-flag",
		"A flag does not do what it appears to in this command.",
		"Change the command as the message says.")
	NothingPruned = define("nothing-pruned",
		"`--prune` deletes nothing, because the files name no namespace.",
		"Select the namespace with `-n`.")
	NoFileMatches = define("no-file-matches",
		"A pattern matches no file, so the resources that it was meant for are missing.",
		"Correct the pattern.")
	ExportTooLarge = define("export-too-large",
		"The export is larger than `apply` can read from one file.",
		"Export one namespace at a time.")
	IncompleteReport = define("incomplete-report",
		"A report lacks the data of some nodes or consumers, or its period is not one completed month.",
		"Check the nodes with `dgate-cli status`, request one consumer at a time, or choose another period.")
)

var unknownField = define("unknown-field",
	"A JSON body has a field that the endpoint ignores.",
	"Correct or remove the field.")

// maxUnknownFields is how many unknown fields are reported for one object.
const maxUnknownFields = 10

// UnknownFields reports the fields of a resource that lenient decoding ignores.
func UnknownFields(kind *resource.Kind, data []byte) Findings {
	return unknownFieldFindings(kind.IgnoredFields(data), kind.FieldHint)
}

// UnknownMembers reports the members of a JSON object that have none of the names, in any letter case.
func UnknownMembers(data []byte, names []string) Findings {
	unknown := slices.DeleteFunc(resource.MemberNames(data), func(member string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, member) })
	})
	return unknownFieldFindings(
		unknown,
		func(name string) string { return resource.SuggestionSuffix(name, "the fields are", names) },
	)
}

// unknownFieldFindings reports the first names as unknown fields, and counts the others. hint returns the end of each
// message.
func unknownFieldFindings(names []string, hint func(name string) string) (f Findings) {
	for _, name := range names[:min(len(names), maxUnknownFields)] {
		f.Add(unknownField, name[:min(len(name), 64)], "unknown field %+.64q is ignored%s", name, hint(name))
	}
	f.addIf(len(names) > maxUnknownFields, unknownField, "", "further unknown fields: %d", len(names)-maxUnknownFields)
	return f
}
