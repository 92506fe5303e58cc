package version

import (
	"os"
	"regexp"
	"runtime/debug"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/mod/semver"
)

func TestRead(t *testing.T) {
	t.Parallel()
	const pseudo = "v1.2.4-0.20260102030405-0123456789ab"
	made := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	vcs := []debug.BuildSetting{
		{Key: "vcs", Value: "git"},
		{Key: "vcs.revision", Value: "0123456789abcdef0123456789abcdef01234567"},
		{Key: "vcs.time", Value: "2026-01-02T03:04:05Z"},
	}

	own := func(version string) debug.Module { return debug.Module{Path: Path, Version: version} }
	caddy := debug.Module{Path: "caddy", Version: "(devel)"}
	with := func(m debug.Module) []*debug.Module {
		return []*debug.Module{{Path: "example.com/other", Version: "v9.9.9"}, &m}
	}

	dev, devText := Info{Version: "dev", Follows: Release}, "dev (after "+Release+")"
	folder := own("v1.2.3")
	folder.Replace = &debug.Module{Path: "/home/ada/dgate", Version: "(devel)"}
	fork := own("v1.2.3")
	fork.Replace = &debug.Module{Path: "example.com/fork", Version: pseudo}

	for name, tt := range map[string]struct {
		build    debug.BuildInfo
		checkout string
		want     Info
		text     string
	}{
		"go install of a tag": {debug.BuildInfo{Main: own("v1.2.3")}, "", Info{Version: "v1.2.3"}, "v1.2.3"},
		"go install of a commit": {
			debug.BuildInfo{Main: own(pseudo)},
			"",
			Info{pseudo, "0123456789ab", made, Release},
			pseudo + " (0123456789ab, 2026-01-02T03:04:05Z, after " + Release + ")",
		},
		"go build in a tagged checkout": {
			debug.BuildInfo{Main: own("v1.2.3"), Settings: vcs},
			"",
			Info{"v1.2.3", "0123456789ab", made, ""},
			"v1.2.3 (0123456789ab, 2026-01-02T03:04:05Z)",
		},
		"go build with changed files": {
			debug.BuildInfo{Main: own("v1.2.3+dirty"), Settings: vcs},
			"",
			Info{"v1.2.3+dirty", "0123456789ab", made, ""},
			"v1.2.3+dirty (0123456789ab, 2026-01-02T03:04:05Z)",
		},
		"go build without a repository": {debug.BuildInfo{Main: own("(devel)")}, "", dev, devText},
		"xcaddy with a tag": {
			debug.BuildInfo{Main: caddy, Deps: with(own("v1.2.3"))}, "", Info{Version: "v1.2.3"}, "v1.2.3",
		},
		"xcaddy with a commit": {
			debug.BuildInfo{Main: caddy, Deps: with(own(pseudo))},
			"",
			Info{pseudo, "0123456789ab", made, Release},
			pseudo + " (0123456789ab, 2026-01-02T03:04:05Z, after " + Release + ")",
		},
		"xcaddy with a fork": {
			debug.BuildInfo{Main: caddy, Deps: with(fork)},
			"",
			Info{pseudo, "0123456789ab", made, Release},
			pseudo + " (0123456789ab, 2026-01-02T03:04:05Z, after " + Release + ")",
		},
		"xcaddy with a folder": {
			debug.BuildInfo{Main: caddy, Deps: with(folder)}, "", dev, devText,
		},
		"xcaddy in another's repository": {
			debug.BuildInfo{Main: caddy, Deps: with(own("v1.2.3")), Settings: vcs},
			"",
			Info{Version: "v1.2.3"},
			"v1.2.3",
		},
		"xcaddy.sh": {
			debug.BuildInfo{Main: caddy, Deps: with(folder), Settings: vcs},
			"v1.2.3",
			Info{"v1.2.3", "0123456789ab", made, ""},
			"v1.2.3 (0123456789ab, 2026-01-02T03:04:05Z)",
		},
		"xcaddy.sh without vcs, changed": {
			debug.BuildInfo{Main: caddy, Deps: with(folder)},
			pseudo + "+dirty",
			Info{pseudo + "+dirty", "0123456789ab", made, Release},
			pseudo + "+dirty (0123456789ab, 2026-01-02T03:04:05Z, after " + Release + ")",
		},
		"xcaddy.sh without a repository": {debug.BuildInfo{Main: caddy, Deps: with(folder)}, "dev", dev, devText},
		"a program without the module":   {debug.BuildInfo{Main: caddy}, "", dev, devText},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := infoFromBuild(&tt.build, tt.checkout)
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("want -, got +\n%s", diff)
			}
			if got.String() != tt.text {
				t.Errorf("got %q, want %q", got, tt.text)
			}
		})
	}
}

// The headings also have the form that .ci/previous reads, with the newest release first.
func TestReleaseAgreesWithChangelog(t *testing.T) {
	t.Parallel()
	changelog, err := os.ReadFile("../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}

	headings := regexp.MustCompile(`(?m)^## .*`).FindAllString(string(changelog), -1)
	if len(headings) < 2 || headings[0] != "## Unreleased" {
		t.Fatalf("got the headings %q, want Unreleased and then the releases", headings)
	}
	release := regexp.MustCompile(`^## (\d+\.\d+\.\d+\S*) \([0-9a-f]{7,40}\)$`)
	newer := ""

	for _, heading := range headings[1:] {
		match := release.FindStringSubmatch(heading)
		switch {
		case match == nil:
			t.Fatalf("got %q, want a number and a commit, as in ## 1.2.3 (0123abcd)", heading)
		case newer == "" && match[1] != Release:
			t.Errorf("Release is %s, but the newest release in the changelog is %s", Release, match[1])
		case newer != "" && semver.Compare("v"+match[1], "v"+newer) >= 0:
			t.Errorf("the changelog lists %s below %s", match[1], newer)
		}
		newer = match[1]
	}
}
