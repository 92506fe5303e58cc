package resource

import "strings"

// This file writes the parts of messages that several packages share, or that clients take apart again.

const linkedSuffix = " still linked"

// MissingText returns the problem of a resource that does not exist.
func MissingText(key Key) string {
	return key.Kind + " not found: " + key.Name
}

// StillLinked returns the error for deleting a resource that others refer to. plural names their kind.
func StillLinked(key Key, plural string) *Error {
	return Errorf(InUse, "cannot delete %s: %s: %s"+linkedSuffix, key.Kind, key.Name, plural)
}

// IsStillLinkedBy reports whether a message ends with an error of [StillLinked] that names the kind. The response to a
// deletion has no field for the kind, because its body is that of the original DGate.
func IsStillLinkedBy(message string, kind *Kind) bool {
	return strings.HasSuffix(message, " "+kind.Plural+linkedSuffix)
}

// PrefixWithKey attributes a problem to one of several resources.
func PrefixWithKey(key Key, problem string) string {
	return key.String() + ": " + problem
}

// CodeProblem attributes a problem in a script to the field that has the script, or refers to it.
func CodeProblem(field, problem string) string {
	return field + ": " + problem
}
