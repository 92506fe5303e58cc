//go:build unix

package tests

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// These scripts stand in for builds of Caddy. Each prints what list-modules would.
const (
	plainCaddy  = "#!/bin/sh\necho '  Non-standard modules: 0'\n"
	brokenCaddy = "#!/bin/sh\nexit 1\n"
	olderCaddy  = "#!/bin/sh\necho http.handlers.dgate\n"
	pluginCaddy = olderCaddy + "echo dns.providers.cloudflare\n"
	newCaddy    = olderCaddy + "echo http.handlers.dgate_js\n"
)

// fakeGo stands in for the compiler. The step install of .ci/run uses the real one.
const fakeGo = `#!/bin/sh
case $1 in
tool) echo true ;;
run | list) echo v0.0.0 ;;
build) echo cli >"$3" ;;
esac
`

func TestInstallReplacesNoOtherCaddyUnasked(t *testing.T) {
	for _, c := range []struct {
		name, existing, flag, message string
		installs                      bool
	}{
		{name: "new directory", installs: true, message: "export PATH="},
		{name: "earlier DGate", existing: olderCaddy, installs: true},
		{name: "plain Caddy", existing: plainCaddy, message: "not a Caddy with DGate"},
		{name: "failing program", existing: brokenCaddy, message: "--force"},
		{name: "other plugins", existing: pluginCaddy, message: "lacks: dns.providers.cloudflare;"},
		{name: "plain Caddy with force", existing: plainCaddy, flag: "--force", installs: true},
		{name: "other plugins with force", existing: pluginCaddy, flag: "--force", installs: true},
		{name: "unknown flag", existing: olderCaddy, flag: "--dry-run", message: "usage:"},
	} {
		t.Run(c.name, func(t *testing.T) {
			home := t.TempDir()
			if c.existing != "" {
				writeProgram(t, home+"/my bin/caddy", c.existing)
			}

			out, err := runInstall(t, home, append(strings.Fields(c.flag), "my bin"))
			if (err == nil) != c.installs {
				t.Fatalf("install returned %v, want success: %t\n%s", err, c.installs, out)
			}
			if !strings.Contains(out, c.message) {
				t.Errorf("install printed %q, want %q in it", out, c.message)
			}

			want := c.existing
			if c.installs {
				want = newCaddy
			}
			if got := readText(t, home+"/my bin/caddy"); got != want {
				t.Errorf("after install, caddy is %q, want %q", got, want)
			}
			if _, err := os.Stat(home + "/my bin/dgate-cli"); (err == nil) != c.installs {
				t.Errorf("looking for dgate-cli returned %v, want it to exist: %t", err, c.installs)
			}
		})
	}
}

// runInstall runs xcaddy.sh install in dir. The script is in another directory, where the build yields newCaddy.
func runInstall(t *testing.T, dir string, args []string) (string, error) {
	t.Helper()
	clone := t.TempDir()
	writeProgram(t, clone+"/xcaddy.sh", readText(t, "../xcaddy.sh"))
	writeProgram(t, clone+"/caddy", newCaddy)
	writeProgram(t, clone+"/go", fakeGo)

	cmd := exec.CommandContext(t.Context(), clone+"/xcaddy.sh", append([]string{"install"}, args...)...)
	cmd.Dir = dir
	cmd.Env = []string{"PATH=" + clone + ":" + os.Getenv("PATH")}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestEachWayToInstallBeginsInAClone(t *testing.T) {
	firstCommand := regexp.MustCompile("```(?:sh|console)\n(.*)")
	// The group that matches is a script, or the directory of a Dockerfile.
	build := regexp.MustCompile(`^(?:\w+=\S+ )?(\S+/\S+)|^docker build .* (\S+)$`)

	for page, headings := range map[string][]string{
		"install.md":       {"Installing", "Install on Debian", "Run in Docker", "Build from source"},
		"your-caddy.md":    {"Replace the caddy program", "Build with other Caddy plugins"},
		"production.md":    {"Docker Compose", "Kubernetes"},
		"kubernetes.md":    {"Install"},
		"ingress-nginx.md": {"Take an inventory"},
	} {
		for _, heading := range headings {
			_, section, _ := strings.Cut(readText(t, "../docs/"+page), "# "+heading)
			section, _, _ = strings.Cut(section, "\n## ")
			_, command, _ := strings.Cut(firstCommand.FindString(section), "\n")
			match := build.FindStringSubmatch(command)
			if match == nil {
				t.Errorf("%s: %q begins with %q, want a build from the clone", page, heading, command)
				continue
			}

			file := match[1]
			if file == "" {
				file = match[2] + "/Dockerfile"
			}
			if _, err := os.Stat("../" + file); err != nil {
				t.Errorf("%s: %q needs a file that the clone lacks: %v", page, command, err)
			}
		}
	}
}

func TestOnlyOneSectionNamesWhatATagPublishes(t *testing.T) {
	published := regexp.MustCompile(`ghcr\.io/dgate-io\S*|caddy-dgate/releases|dgate[_-]\d\S*\.(deb|rpm)|` +
		`(--with|go install|go get) github\.com/dgate-io/caddy-dgate[^=\s]*\s`)

	for _, pattern := range []string{"../*.md", "../docs/*.md", "../docs/reference/*.md", "../examples/*/README.md"} {
		pages, _ := filepath.Glob(pattern)
		if len(pages) == 0 {
			t.Errorf("%s matches no page, want some", pattern)
		}

		for _, page := range pages {
			text := readText(t, page)
			if page == "../docs/install.md" {
				text, _, _ = strings.Cut(text, "\n## Releases\n")
			}
			for _, name := range published.FindAllString(text, -1) {
				t.Errorf("%s has %q, want a build from the clone or a link to install.md#releases", page, name)
			}
		}
	}
}

func readText(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func writeProgram(t *testing.T, path, script string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
}
