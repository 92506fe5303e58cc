package adminext

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// etag is the entity tag of a version.
func etag(version uint64) string { return `"` + strconv.FormatUint(version, 10) + `"` }

// etagList is the parsed value of If-Match or If-None-Match.
type etagList struct {
	// present is true if the request has the header.
	present bool
	// wildcard is true if the header's value is "*".
	wildcard bool
	// versions holds the tags that parse as resource versions.
	versions []uint64
	// hasWeak is true if one of the tags is weak.
	hasWeak bool
}

// matches reports whether a resource version matches one of the tags. Version 0 stands for a missing resource and never
// matches, not even "*".
func (t etagList) matches(version uint64) bool {
	return version != 0 && (t.wildcard || slices.Contains(t.versions, version))
}

// parseETagList parses the header with the given name. It skips well-formed tags that are not resource versions.
func parseETagList(h http.Header, name string) (etagList, error) {
	values := h.Values(name)
	if len(values) == 0 {
		return etagList{}, nil
	}
	text := strings.TrimSpace(strings.Join(values, ","))
	if text == "*" {
		return etagList{present: true, wildcard: true}, nil
	}

	list := etagList{present: true}
	for {
		text = strings.TrimLeft(text, " \t,")
		if text == "" {
			return list, nil
		}

		if rest, weak := strings.CutPrefix(text, "W/"); weak {
			text = rest
			list.hasWeak = true
		}
		tag, rest, ok := cutQuoted(text)
		if !ok {
			return etagList{}, resource.Errorf(
				resource.BadRequest, `%s must be * or a list of quoted ETags such as "12"`, name,
			)
		}

		text = rest
		if version, ok := parseETagVersion(tag); ok {
			list.versions = append(list.versions, version)
		}
	}
}

// cutQuoted splits a quoted entity tag from the start of a list. ok is false unless a comma or the end follows it.
func cutQuoted(text string) (tag, rest string, ok bool) {
	text, ok = strings.CutPrefix(text, `"`)
	if !ok {
		return "", "", false
	}
	tag, rest, ok = strings.Cut(text, `"`)
	rest = strings.TrimLeft(rest, " \t")
	return tag, rest, ok && (rest == "" || rest[0] == ',')
}

// compressionSuffixes are the suffixes that servers and proxies append to an ETag when they compress.
var compressionSuffixes = []string{"-gzip", "-zstd", "-br"}

// parseETagVersion parses an unquoted entity tag as a resource version, ignoring any compression suffix.
func parseETagVersion(tag string) (uint64, bool) {
	for _, suffix := range compressionSuffixes {
		tag = strings.TrimSuffix(tag, suffix)
	}
	version, err := strconv.ParseUint(tag, 10, 64)
	isCanonical := etag(version) == `"`+tag+`"` // not so with leading zeros
	return version, err == nil && version != 0 && isCanonical
}

// preconditions are a request's If-Match and If-None-Match headers.
type preconditions struct{ ifMatch, ifNoneMatch etagList }

func parsePreconditions(h http.Header) (preconditions, error) {
	match, err := parseETagList(h, "If-Match")
	if err != nil {
		return preconditions{}, err
	}

	noneMatch, err := parseETagList(h, "If-None-Match")
	switch {
	case err != nil:
		return preconditions{}, err
	case match.present && noneMatch.present:
		return preconditions{}, resource.Errorf(
			resource.BadRequest, "If-Match and If-None-Match cannot be used together",
		)
	case match.hasWeak:
		// A weak tag does not guarantee identical bytes, so it cannot guard a write.
		return preconditions{}, resource.Errorf(resource.PreconditionFailed, `If-Match needs strong ETags, without W/`)
	}
	return preconditions{ifMatch: match, ifNoneMatch: noneMatch}, nil
}

// checkRead evaluates the preconditions of a GET against the resource's version. If unchanged is true, the caller must
// respond with 304.
func (p preconditions) checkRead(version uint64) (unchanged bool, err error) {
	if p.ifMatch.present && !p.ifMatch.matches(version) {
		return false, resource.Errorf(resource.PreconditionFailed, "the resource is not at that version")
	}
	return p.ifNoneMatch.present && p.ifNoneMatch.matches(version), nil
}

// writeCondition converts the preconditions of a write request to a [state.Condition], which the store checks when it
// applies the change. Some preconditions, such as a list of ETags, have no equivalent Condition. They are checked here
// against the current version, and the returned Condition requires that version.
func (p preconditions) writeCondition(currentVersion func() (uint64, error)) (state.Condition, error) {
	errNotMet := resource.Errorf(
		resource.PreconditionFailed, "the resource is not at a version that the request allows",
	)
	switch {
	case p.ifMatch.present && p.ifMatch.wildcard:
		return state.Condition{Mode: state.Present}, nil
	case p.ifMatch.present && len(p.ifMatch.versions) == 1:
		return state.Condition{Mode: state.AtVersion, Version: p.ifMatch.versions[0]}, nil
	case p.ifNoneMatch.present && p.ifNoneMatch.wildcard:
		return state.Condition{Mode: state.Absent}, nil
	case !p.ifMatch.present && !p.ifNoneMatch.present:
		return state.Condition{}, nil
	}

	version, err := currentVersion()
	switch {
	case err != nil:
		return state.Condition{}, err
	case p.ifMatch.present && !p.ifMatch.matches(version), p.ifNoneMatch.present && p.ifNoneMatch.matches(version):
		return state.Condition{}, errNotMet
	}
	return state.IfVersion(version), nil
}
