// Package version reports what this program was built from. It reads the build information that Go puts into the
// binary. Only what Go cannot know about a build by xcaddy.sh comes from that script.
package version

import (
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"golang.org/x/mod/module"
)

// Path is the path of this module.
const Path = "github.com/dgate-io/caddy-dgate"

// Release is the number of the newest release in CHANGELOG.md. It is in the source because a build may have neither
// tags nor a repository.
const Release = "0.12.0"

// unknown is the version of a build that has none, such as one from a folder without a repository.
const unknown = "dev"

// checkout is the version of the checkout that xcaddy.sh has built from, and empty in other builds. If it is set, the
// main package was built inside the checkout, so Go's vcs.* settings describe that.
var checkout string //nolint:gochecknoglobals // the linker can set nothing else

// Info describes a build. Fields that are not known are empty.
type Info struct {
	// Version is a tag such as v1.2.3, a pseudo-version of Go, with "+dirty" if files had been changed, or "dev".
	Version string
	// Commit is the first 12 digits of the commit's hash.
	Commit string
	// Time is when the commit was made.
	Time time.Time
	// Follows is the [Release] that came before this build. It is empty if Version is a tag, which says more.
	Follows string
}

// String formats the information for people: "v1.2.3 (0123456789ab, 2006-01-02T15:04:05Z)", or "dev (after 1.2.3)".
func (i Info) String() string {
	var details []string
	if i.Commit != "" {
		details = append(details, i.Commit)
	}
	if !i.Time.IsZero() {
		details = append(details, i.Time.UTC().Format(time.RFC3339))
	}
	if i.Follows != "" {
		details = append(details, "after "+i.Follows)
	}

	if len(details) == 0 {
		return i.Version
	}
	return i.Version + " (" + strings.Join(details, ", ") + ")"
}

// Get returns what this program was built from.
func Get() Info {
	build, ok := debug.ReadBuildInfo()
	if !ok {
		return Info{Version: unknown, Follows: Release}
	}
	return infoFromBuild(build, checkout)
}

// infoFromBuild derives the information from Go's record of a build. checkout is the version that xcaddy.sh has set, or
// "".
func infoFromBuild(build *debug.BuildInfo, checkout string) Info {
	info := Info{Version: checkout}
	if checkout == "" {
		info.Version = versionOf(build)
	}

	// The vcs.* settings describe the main module, which may be another one.
	if checkout != "" || build.Main.Path == Path {
		for _, s := range build.Settings {
			switch s.Key {
			case "vcs.revision":
				info.Commit = s.Value[:min(12, len(s.Value))]
			case "vcs.time":
				info.Time, _ = time.Parse(time.RFC3339, s.Value)
			}
		}
	}

	// A pseudo-version has the commit and its time. That is all there is if the module came from a proxy.
	baseVersion, _, _ := strings.Cut(info.Version, "+") // without "+dirty"
	if info.Commit == "" && module.IsPseudoVersion(baseVersion) {
		info.Commit, _ = module.PseudoVersionRev(baseVersion)
		info.Time, _ = module.PseudoVersionTime(baseVersion)
	}
	if baseVersion == unknown || module.IsPseudoVersion(baseVersion) {
		info.Follows = Release
	}
	return info
}

// versionOf returns the version of this module in a build. If a folder replaces the module, the version is unknown,
// because the folder can have any files.
func versionOf(build *debug.BuildInfo) string {
	own := &build.Main
	if own.Path != Path {
		i := slices.IndexFunc(build.Deps, func(m *debug.Module) bool { return m.Path == Path })
		if i < 0 {
			return unknown
		}
		own = build.Deps[i]
	}

	if own.Replace != nil {
		own = own.Replace
	}
	if own.Version == "" || own.Version == "(devel)" {
		return unknown
	}
	return own.Version
}
