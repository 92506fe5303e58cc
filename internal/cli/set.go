package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// runSet changes the given fields and keeps the others. It fails if someone else changes the resource between the read
// and the write.
func runSet(ctx context.Context, s *commands, client *adminclient.Client, in *input) error {
	storedFields, version, err := in.fetchStored(ctx, client)
	if err != nil {
		return err
	}
	body, err := in.mergedBody(storedFields)
	if err != nil {
		return err
	}

	written, err := in.put(ctx, client, body, storedFields, adminclient.Condition{Version: version})
	if resource.CodeOf(err) == resource.PreconditionFailed {
		return fmt.Errorf("%w; it was modified concurrently, so run the command again", err)
	}
	if err != nil {
		return in.withFileHint(err)
	}

	s.Warn(written.Warnings...)
	return s.Print(in.kind, withoutSource(in.kind, written.Object))
}

// fetchStored returns the fields and the version of the resource that set changes.
func (in *input) fetchStored(
	ctx context.Context, client *adminclient.Client,
) (fields map[string]json.RawMessage, version uint64, err error) {
	if !in.hasNonKeyField() {
		return nil, 0, errors.New("input error: nothing to set; values are given as key=value")
	}

	data, err := client.Get(ctx, in.key())
	if err != nil {
		return nil, 0, err
	}
	if err := json.Unmarshal(data, &fields); err != nil {
		return nil, 0, err
	}
	if err := json.Unmarshal(fields["version"], &version); err != nil {
		return nil, 0, fmt.Errorf("the response has no version: %w", err)
	}
	return fields, version, nil
}

// hasNonKeyField reports whether a field was given besides those that identify the resource.
func (in *input) hasNonKeyField() bool {
	for field := range in.fieldValues {
		if !slices.Contains(in.kind.KeyFields(), field) {
			return true
		}
	}
	return false
}

// mergedBody returns the request body for set: storedFields, with those that the user gave replaced. For a document,
// it is the stored data with the given data applied as a merge patch.
func (in *input) mergedBody(storedFields map[string]json.RawMessage) (json.RawMessage, error) {
	if in.kind.Scope == resource.InCollection { // a document
		if in.fieldValues["data"] == nil {
			return storedFields["data"], nil
		}
		return mergePatch(storedFields["data"], in.fieldValues["data"])
	}

	// The merged body includes the stored version number. For such a body, the server does not check whether a duration
	// lacks its unit, so check the user's values here.
	for _, p := range in.pairs {
		if f, ok := in.kind.FieldByName(p.key); ok && f.Type == "duration" {
			if err := resource.CheckDurationUnit(f.Name, in.fieldValues[f.Name]); err != nil {
				return nil, fmt.Errorf("input error: %w", err)
			}
		}
	}

	merged := maps.Clone(storedFields)
	if extensionRule, ok := extensionRules[in.kind.Name]; ok && in.fieldValues[extensionRule.from] != nil {
		// A field such as moduleType was deduced from the extension of the file that is being replaced, so its stored
		// value no longer applies.
		delete(merged, extensionRule.field)
	}
	if in.kind.Name == "route" && in.fieldValues["preserveHost"] != nil {
		// A response shows an unset preserveHost as false. In a body with a version, which may be such a response sent
		// back, the server would therefore not take false as the user's choice. See resource.PreserveHostMarker.
		delete(merged, "version")
	}
	maps.Copy(merged, in.fieldValues)
	return resource.MarshalUnescaped(merged)
}

// mergePatch applies a JSON merge patch (RFC 7396): the members of patch replace those of before, and null removes one.
// A patch that is not an object replaces the whole value.
func mergePatch(before, patch json.RawMessage) (json.RawMessage, error) {
	var members, changes map[string]json.RawMessage
	if json.Unmarshal(patch, &changes) != nil || changes == nil {
		return patch, nil
	}
	if json.Unmarshal(before, &members) != nil || members == nil {
		members = map[string]json.RawMessage{}
	}

	for name, value := range changes {
		if string(bytes.TrimSpace(value)) == "null" {
			delete(members, name)
			continue
		}
		merged, err := mergePatch(members[name], value)
		if err != nil {
			return nil, err
		}
		members[name] = merged
	}
	return resource.MarshalUnescaped(members)
}

// withoutSource removes a resource's source code from its JSON, because it is too long to print back.
func withoutSource(kind *resource.Kind, object json.RawMessage) json.RawMessage {
	stored := &input{kind: kind}
	if display.SourceField(kind) == nil || json.Unmarshal(object, &stored.fieldValues) != nil {
		return object
	}
	delete(stored.fieldValues, display.SourceField(kind).Name)
	return stored.object()
}

// describeReplacement returns a line that names the fields that a create has changed, with their old values, or "" if
// it changed none. Unlike set, create clears the fields that are not given.
func describeReplacement(kind *resource.Kind, key resource.Key, before, after json.RawMessage) string {
	var oldFields, newFields map[string]json.RawMessage
	if json.Unmarshal(before, &oldFields) != nil || json.Unmarshal(after, &newFields) != nil {
		return ""
	}

	var changes []string
	for _, f := range kind.Fields {
		old := oldFields[f.Name]
		switch {
		case bytes.Equal(old, newFields[f.Name]): // unchanged
		case f.IsLargeOrSecret || f.Type == "bytes": // the old value is not shown
			changes = append(changes, f.Name)
		case old == nil:
			changes = append(changes, f.Name+" (was not set)")
		default:
			changes = append(changes, f.Name+" (was "+display.ShortenCell(display.SafeLine(string(old)))+")")
		}
	}

	if len(changes) == 0 {
		return ""
	}
	return fmt.Sprintf("replaced %s: %s", key, strings.Join(changes, ", "))
}
