//go:build deploy

package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// standIns replaces programs with shell scripts, which also log their arguments to the returned file.
func standIns(t *testing.T, scripts map[string]string) (log string) {
	t.Helper()
	dir := t.TempDir()
	log = tempFile(t, "")
	for name, script := range scripts {
		check(t, os.WriteFile(
			filepath.Join(dir, name), []byte("#!/bin/sh\necho \""+name+" $*\" >>"+log+"\n"+script+"\n"), 0o700,
		))
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	return log
}

// Only the upload is simulated: git sorts the tags, and helm packages the chart.
func TestPublish(t *testing.T) {
	helm, err := exec.LookPath("helm")
	check(t, err)
	goTool, err := exec.LookPath("go")
	check(t, err)
	checkout := t.TempDir()
	for _, dir := range []string{"packaging", "deploy", "controller"} {
		check(t, os.CopyFS(filepath.Join(checkout, dir), os.DirFS(repository+dir)))
	}

	t.Chdir(checkout)
	check(t, os.RemoveAll("deploy/helm/charts/gateway-api/crds"))
	_, err = run(
		"sh", "-ec", `git init; git -c user.name=test -c user.email=test@example.test commit --allow-empty -m test
		for tag in v1.9.1 v1.10.0-rc.1 v1.10.0 v1.11.0-rc.1; do git tag $tag; done`,
	)

	check(t, err)
	for tag, flags := range map[string]string{
		"v1.9.1":       "--latest=false",
		"v1.10.0":      "--latest",
		"v1.11.0-rc.1": "--latest=false --prerelease",
	} {
		t.Run(tag, func(t *testing.T) {
			log := standIns(t, map[string]string{
				"go":     `[ "$1" = run ] || exec ` + goTool + ` "$@"; echo ` + tag,
				"docker": "", "gh": "", "helm": `[ "$1" = push ] || exec ` + helm + ` "$@"`,
			})

			_, err := run("packaging/publish", tag)
			check(t, err)
			calls := readFile(t, log)
			if !strings.Contains(calls, "gh release create "+tag+" --verify-tag --generate-notes "+flags+" dist/") {
				t.Errorf("want a release with %s:\n%s", flags, calls)
			}

			images := submatches(`--tag (\S+)`, calls)
			if latest := slices.Contains(images, defaultImage(t, "deploy/helm")); latest != (flags == "--latest") {
				t.Errorf("the images are %q", images)
			}
			published := submatches(`helm push (\S+)`, calls)[0]
			_, err = run("tar", "-tf", published, "dgate/charts/gateway-api/LICENSE",
				"dgate/charts/gateway-api/crds/gateway.networking.k8s.io_httproutes.yaml")
			check(t, err)
			if got := defaultImage(t, published); got != images[0] {
				t.Errorf("the published chart uses %s, but the image is %s", got, images[0])
			}
		})
	}
}

func defaultImage(t *testing.T, chart string) string {
	t.Helper()
	rendered, err := run("helm", "template", chart)
	check(t, err)
	return submatches(`image: "(.*)"`, rendered)[0]
}

// .ci/deb tests the package with the real systemctl, but cannot start a service.
func TestMaintainerScripts(t *testing.T) {
	if !isolated(t) {
		return
	}
	newNetwork(t) // for its empty /run
	check(t, os.MkdirAll("/run/systemd/system", 0o755))

	for _, c := range []struct{ name, call, want, unwanted string }{
		{"dpkg installs", "postinstall configure", "project.yaml.*preset.*restart", "disable"},
		{"dpkg upgrades or reinstalls", "postinstall configure 1.2.3", " restart", "preset|project.yaml"},
		{"dpkg removes", "preremove remove", "stop", "disable"},
		{"rpm installs", "postinstall 1", "project.yaml.*preset.* start", "disable"},
		{"rpm upgrades", "postinstall 2", "try-restart", "preset|project.yaml"},
		{"rpm removes", "preremove 0", "disable --now", "start"},
	} {
		// The service never starts, which must not fail the script.
		const control = `case "$*" in *start*) exit 1 ;; esac`
		log := standIns(t, map[string]string{
			"getent": "", "find": "", "install": "", "systemctl": control, "deb-systemd-invoke": control,
		})
		_, err := run("sh", strings.Fields(repository+"packaging/scripts/"+c.call)...)
		calls := readFile(t, log)
		if err != nil {
			t.Errorf("%s: the script failed, want success: %v; its calls:\n%s", c.name, err, calls)
		}
		if submatches("(?s)("+c.want+")", calls) == nil {
			t.Errorf("%s: want the script's calls to match %q, got:\n%s", c.name, c.want, calls)
		}
		if submatches("("+c.unwanted+")", calls) != nil {
			t.Errorf("%s: want none of the script's calls to match %q, got:\n%s", c.name, c.unwanted, calls)
		}
	}
}
