package version

import (
	"runtime/debug"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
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
			Info{pseudo, "0123456789ab", made},
			pseudo + " (0123456789ab, 2026-01-02T03:04:05Z)",
		},
		"go build in a tagged checkout": {
			debug.BuildInfo{Main: own("v1.2.3"), Settings: vcs},
			"",
			Info{"v1.2.3", "0123456789ab", made},
			"v1.2.3 (0123456789ab, 2026-01-02T03:04:05Z)",
		},
		"go build with changed files": {
			debug.BuildInfo{Main: own("v1.2.3+dirty"), Settings: vcs},
			"",
			Info{"v1.2.3+dirty", "0123456789ab", made},
			"v1.2.3+dirty (0123456789ab, 2026-01-02T03:04:05Z)",
		},
		"go build without a repository": {debug.BuildInfo{Main: own("(devel)")}, "", Info{Version: "dev"}, "dev"},
		"xcaddy with a tag": {
			debug.BuildInfo{Main: caddy, Deps: with(own("v1.2.3"))}, "", Info{Version: "v1.2.3"}, "v1.2.3",
		},
		"xcaddy with a commit": {
			debug.BuildInfo{Main: caddy, Deps: with(own(pseudo))},
			"",
			Info{pseudo, "0123456789ab", made},
			pseudo + " (0123456789ab, 2026-01-02T03:04:05Z)",
		},
		"xcaddy with a fork": {
			debug.BuildInfo{Main: caddy, Deps: with(fork)},
			"",
			Info{pseudo, "0123456789ab", made},
			pseudo + " (0123456789ab, 2026-01-02T03:04:05Z)",
		},
		"xcaddy with a folder": {
			debug.BuildInfo{Main: caddy, Deps: with(folder)}, "", Info{Version: "dev"}, "dev",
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
			Info{"v1.2.3", "0123456789ab", made},
			"v1.2.3 (0123456789ab, 2026-01-02T03:04:05Z)",
		},
		"xcaddy.sh without vcs, changed": {
			debug.BuildInfo{Main: caddy, Deps: with(folder)},
			pseudo + "+dirty",
			Info{pseudo + "+dirty", "0123456789ab", made},
			pseudo + "+dirty (0123456789ab, 2026-01-02T03:04:05Z)",
		},
		"a program without the module": {debug.BuildInfo{Main: caddy}, "", Info{Version: "dev"}, "dev"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := read(&tt.build, tt.checkout)
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("want -, got +\n%s", diff)
			}
			if got.String() != tt.text {
				t.Errorf("got %q, want %q", got, tt.text)
			}
		})
	}
}
