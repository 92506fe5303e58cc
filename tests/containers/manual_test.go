package containers

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

const repository = "../../"

// manual has the blocks of code that the tests run or save.
type manual struct {
	// docs/install.md
	build, caddyfile, run, status, initProject, mountProject, reload, checkBackup string

	// docs/production.md
	buildFirst, start, connect       string
	application, resources, deploy   string
	buildSecond, upgradeEnv, upgrade string
	replaceBalancer                  string
	backUp, restoreSecret, restore   string
}

func readManual(t *testing.T) manual {
	t.Helper()
	install := page{t, "docs/install.md"}
	production := page{t, "docs/production.md"}

	m := manual{
		build:        install.block("docker build"),
		caddyfile:    install.block("encryption_key"),
		run:          install.block("docker run -d"),
		status:       install.block("dgate status"),
		initProject:  install.block("dgate init"),
		mountProject: install.span("resources.d:ro"),
		reload:       install.block("caddy reload"),
		checkBackup:  install.block("dgate check"),

		connect:         production.block("export DGATE_ADMIN_API"),
		application:     production.block("image: example/shop"),
		resources:       production.block("discovery: dns"),
		deploy:          production.block("--scale"),
		buildSecond:     production.block("-t dgate:build-2"),
		upgradeEnv:      production.block("DGATE_IMAGE=dgate:build-2"),
		upgrade:         production.block("--force-recreate"),
		replaceBalancer: production.span("--no-deps balancer"),
		backUp:          production.block("compose cp"),
		restoreSecret:   production.block("< cluster-secret"),
		restore:         production.block("dgate-cli restore"),
	}

	// The images are built once for all tests.
	m.buildFirst, m.start, _ = strings.Cut(production.block("-t dgate:build-1"), "\n")
	return m
}

// page is the path of a page of the manual.
type page struct {
	t    *testing.T
	path string
}

// block returns the one fenced block that contains a phrase.
func (p page) block(phrase string) string {
	p.t.Helper()
	return p.only("(?ms)^```\\w[^\n]*\n(.*?)^```$", phrase)
}

// span returns the one piece of inline code that contains a phrase.
func (p page) span(phrase string) string {
	p.t.Helper()
	return p.only("`([^`\n]+)`", phrase)
}

func (p page) only(pattern, phrase string) string {
	p.t.Helper()
	var found []string
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(readFile(p.t, repository+p.path), -1) {
		if strings.Contains(match[1], phrase) {
			found = append(found, match[1])
		}
	}

	if len(found) != 1 {
		p.t.Fatalf("%s has %d pieces of code with %q, want one", p.path, len(found), phrase)
	}
	return found[0]
}

// This needs no engine, so whoever edits the manual learns before the nightly run that a test has lost its commands.
func TestManualHasTheCommands(t *testing.T) {
	readManual(t)
}

func TestGitIgnoresBackupsAndKeys(t *testing.T) {
	if _, err := os.Stat(repository + ".git"); err != nil {
		t.Skip("this is not a clone")
	}

	for _, path := range []string{
		"dgate.backup",
		"deploy/compose/single/cluster-secret",
		"deploy/compose/cluster/backups/latest.backup",
	} {
		if err := exec.Command("git", "-C", repository, "check-ignore", "--quiet", path).Run(); err != nil {
			t.Errorf("git check-ignore %s: %v, want it ignored", path, err)
		}
	}
}
