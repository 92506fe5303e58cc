package cli_test

import (
	"regexp"
	"testing"
)

// newProjectWithEdit returns a project whose next deployment to staging overwrites a manual change, and the value with
// which deploy accepts that. edit is the command that makes the change.
func newProjectWithEdit(t *testing.T, edit string) (sh *shell, value string) {
	t.Helper()
	sh = newProject(t, map[string]string{"project.yaml": "project: shop\nnamespaces: [{tags: [a]}]\n"})
	sh.mustRun(t, "apply -e staging", edit)

	got := sh.run(t, "deploy -e staging --dry-run")
	match := regexp.MustCompile(`--accept (overwritten-edit:\S+)`).FindStringSubmatch(got.Stderr)
	if match == nil {
		t.Fatalf("deploy: got %+v, want a value for overwritten-edit", got)
	}
	return sh, match[1]
}

func TestAcceptAndIgnoreTakeTheSameValues(t *testing.T) {
	for target, edit := range map[string]string{
		"service/a":         "service set a -e staging tags=edited",
		"namespace/staging": "namespace set staging tags=edited",
	} {
		t.Run(target, func(t *testing.T) {
			sh, exact := newProjectWithEdit(t, edit)
			for _, flag := range []string{" --accept ", " --ignore "} {
				apply := "apply --dry-run --strict" + flag
				sh.expectOutput(t, apply+exact+" -e staging", 0, "!warning")
				sh.expectOutput(t, apply+"overwritten-edit -e staging", 0, "!warning")
				sh.expectOutput(t, apply+"overwritten-edit:"+target+" -e staging", 0, "!warning")
				sh.expectOutput(
					t,
					apply+"overwritten-edit:service/b:1f2e3d -e staging",
					1,
					"--accept overwritten-edit:",
				)
				sh.expectOutput(t, apply+"response -e staging", 1, "--accept response needs --rehearse")

				deploy := "deploy -e staging --dry-run" + flag
				sh.expectOutput(t, deploy+exact, 0, "accepted: "+exact)
				sh.expectOutput(t, deploy+"overwritten-edit:"+target, 2, "--accept "+exact)
				sh.expectOutput(t, deploy+"overwritten-edit", 1, "takes what deploy prints")
			}

			// The server checks a change that is stored once more.
			sh.expectOutput(t, "apply -e staging --strict --accept "+exact, 0, "applied")
		})
	}
}
