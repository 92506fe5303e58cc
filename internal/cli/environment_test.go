package cli_test

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const (
	jobSecret      = "made-up-key-of-the-job"
	serviceOfTeam  = `services: [{name: a, urls: ["http://{env.TEAM}.test"], tags: ["{env.TEAM}"]}]` + "\n"
	secretOfOrders = `secrets: [{name: orders, data: "{env.ORDERS_KEY}"}]` + "\n"
)

// newProject returns a shell whose working directory has two environments. files replace or add to its files.
func newProject(t *testing.T, files map[string]string) *shell {
	t.Helper()
	all := map[string]string{
		"project.yaml":   "project: shop\nnamespaces: [{}]\n",
		"shop.yaml":      serviceOfTeam,
		"staging.env":    "TEAM=blue\n",
		"production.env": "TEAM=red\n",
		".env":           "TEAM=local\nORDERS_KEY=" + jobSecret + "\n",
	}
	maps.Copy(all, files)

	sh := newShell(t, all)
	t.Chdir(sh.dir)
	return sh
}

func TestEnvironmentSelectsNamespaceAndValues(t *testing.T) {
	sh := newProject(t, map[string]string{"secret.yaml": secretOfOrders})
	sh.mustRun(t,
		"deploy -e staging --envfile .env --now",
		"apply --environment production --envfile .env",
		"diff -e staging -f shop.yaml -f project.yaml",
	)

	for line, want := range map[string]string{
		"service get a -n staging":            "http://blue.test",
		"service get a -n production":         "http://red.test",
		"service list -e staging":             "http://blue.test",
		"-e production export":                "http://red.test",
		"namespace list -n *":                 "staging",
		"__complete route list -e s":          "production\nstaging\n:",
		"__complete service get -e staging a": "a\n:",
		"__complete diff -e s":                "production\nstaging\n:",
	} {
		if got := sh.run(t, line); !strings.Contains(got.Stdout, want) {
			t.Errorf("%s: got %+v, want %q", line, got, want)
		}
	}

	sh.env["TEAM"] = "blue"
	sh.mustRun(t, "diff -e staging --envfile .env", "history -e production")
	got := sh.run(t, "history -e staging")
	if !strings.Contains(got.Stdout, "staging") || strings.Contains(got.Stdout, "production") {
		t.Errorf("history: got %+v, want only the changes of staging", got)
	}
}

func TestEnvironmentErrors(t *testing.T) {
	type values = map[string]string
	for name, tt := range map[string]struct {
		line, want   string
		files, shell values
	}{
		"misspelled": {
			line: "apply -e stagin", want: "no stagin.env in this directory; the environments are production, staging",
		},
		"other case":     {line: "history -e Staging", want: "no Staging.env"},
		"path":           {line: "tail -e ./staging", want: "no ./staging.env"},
		"empty name":     {line: "apply --environment=", want: "-e needs a name"},
		"two namespaces": {line: "deploy -e staging -n production", want: "-e selects the namespace; omit -n"},
		"not confined":   {line: "restore b.json -e staging", want: "-e does not limit dgate-cli restore to a"},
		"global kind":    {line: "rollback namespace a -e staging", want: "-e does not limit the rollback of a"},
		"token":          {line: "token create a role=read -e staging", want: "write namespaces=staging"},
		"forgot -e": {
			line: "apply -f .", want: "{env.TEAM} has no value; select an environment with -e production or -e staging",
		},
		"forgot --env": {line: "apply -f . --envfile staging.env", want: "--env TEAM"},
		"meant -e":     {line: "deploy --env staging", want: "--environment staging, which makes all values"},
		"shell differs": {
			line: "apply -e staging", shell: values{"TEAM": jobSecret},
			want: "TEAM has another value in your shell than in staging.env",
		},
		"missing value": {
			line: "apply -e staging --envfile .env", files: values{"staging.env": ""},
			want: "TEAM is not in staging.env",
		},
		"secret": {
			line:  "apply -e staging",
			files: values{"shop.yaml": secretOfOrders, "staging.env": "ORDERS_KEY=" + jobSecret},
			want:  "ORDERS_KEY is a secret, but staging.env is public",
		},
		"admin address": {
			line: "apply -e staging", files: values{"staging.env": "DGATE_ADMIN_API=http://127.0.0.1:1"},
			want: "staging.env cannot set DGATE_ADMIN_API",
		},
		"no resources": {
			line: "diff -e staging", files: values{"project.yaml": "other: tool", "shop.yaml": "other: tool"},
			want: "no resource files in this directory",
		},
	} {
		t.Run(name, func(t *testing.T) {
			sh := newProject(t, tt.files)
			maps.Copy(sh.env, tt.shell)

			got := sh.run(t, tt.line+" --verbose") // prints each request
			if got.Code != 1 || got.Stdout != "" || !strings.Contains(got.Stderr, tt.want) {
				t.Errorf("got %+v, want exit code 1, no request, and %q", got, tt.want)
			}
			if strings.Contains(got.Stderr, jobSecret) {
				t.Errorf("got %q, want it without the secret", got.Stderr)
			}
		})
	}
}

func TestEnvironmentFileIsNoLink(t *testing.T) {
	sh := newProject(t, nil)
	if err := os.Symlink(".env", "preview.env"); err != nil {
		t.Fatal(err)
	}

	const want = "preview.env must be a regular file\n"
	if got := sh.run(t, "apply -e preview"); got.Code != 1 || got.Stderr != want {
		t.Errorf("got %+v, want exit code 1 and %q", got, want)
	}
}

// A variable of the process, such as HTTPS_PROXY, could send the admin token elsewhere.
func TestEnvironmentValuesAreNotExported(t *testing.T) {
	sh := newProject(t, map[string]string{"staging.env": "TEAM=blue\nEXPORTED_BY_E=1\n"})
	sh.mustRun(t, "apply -e staging")
	if got, set := os.LookupEnv("EXPORTED_BY_E"); set {
		t.Errorf("the process has the variable with the value %q, want it unset", got)
	}
}

func TestEnvironmentRevealsNoOtherValue(t *testing.T) {
	const service = `services: [{name: a, urls: ["http://a.test"], tags: ["{env.TEAM}", "{env.ORDERS_KEY}"]}]`
	for _, values := range []string{
		"TEAM=a",
		"TEAM=a\nORDERS_KEY=x",
		"TEAM=a\nORDERS_KEY=",
		"TEAM=a\nORDERS_KEY...=x",
		"TEAM={env.ORDERS_KEY}",
		"TEAM=$ORDERS_KEY",
		"TEAM={file..env}",
	} {
		t.Run(values, func(t *testing.T) {
			sh := newProject(t, map[string]string{"shop.yaml": service, "staging.env": values})
			check := func(line string) {
				applied := sh.run(t, line+" --show-values --show-variables")
				stored := sh.run(t, "service list -n staging")
				if got := applied.Stdout + applied.Stderr + stored.Stdout; strings.Contains(got, jobSecret) {
					t.Errorf("%s: got %s, want it without the secret", line, got)
				}
			}

			check("apply -e staging --envfile .env")
			sh.env["ORDERS_KEY"] = jobSecret
			check("apply -e staging")
		})
	}
}

func TestEnvFileThatIsNotTextIsRefused(t *testing.T) {
	sh := newProject(t, map[string]string{"staging.env": "TEAM=blue\nUNUSED=K\xf6ln\n"})
	for _, flags := range []string{"-e staging", "-f . -n staging --envfile staging.env --env TEAM"} {
		got := sh.run(t, "apply "+flags)
		const want = "staging.env: line 2: this is not valid UTF-8; save the file as UTF-8"
		if got.Code != 1 || !strings.Contains(got.Stderr, want) {
			t.Errorf("%s: got %+v, want exit code 1 and %q", flags, got, want)
		}
	}
}

func TestEnvFileCannotRedirectCredentials(t *testing.T) {
	const refusal = "FILES/address.env cannot set DGATE_ADMIN_API for credentials from elsewhere; pass --admin"
	for name, tt := range map[string]struct {
		flags   string
		shell   map[string]string
		refused bool
	}{
		"no credentials":          {},
		"a token in the shell":    {shell: map[string]string{"DGATE_ADMIN_TOKEN": "t"}, refused: true},
		"a password in the shell": {shell: map[string]string{"DGATE_ADMIN_AUTH": "a:b"}, refused: true},
		"a token in a flag":       {flags: "--token t", refused: true},
		"a password in a flag":    {flags: "--auth a:b", refused: true},
		"a token in another file": {flags: "--envfile FILES/token.env", refused: true},
		"both in one file":        {flags: "--envfile FILES/both.env"},
		"an address in a flag":    {flags: "--token t --admin URL"},
	} {
		t.Run(name, func(t *testing.T) {
			sh := newShell(t, map[string]string{
				"r.yaml": "namespaces: [{name: n}]", "token.env": "DGATE_ADMIN_TOKEN=t",
			})
			address := "DGATE_ADMIN_API=" + sh.url + "/dgate\n"
			for file, text := range map[string]string{
				"address.env": address + "EXPORTED_BY_FILE=1", "both.env": address + "DGATE_ADMIN_TOKEN=t",
			} {
				if err := os.WriteFile(filepath.Join(sh.dir, file), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			sh.env["DGATE_ADMIN_API"] = unsetVariable
			maps.Copy(sh.env, tt.shell)

			flags := strings.ReplaceAll(tt.flags, "URL", sh.url+"/dgate")
			got := sh.run(t, "apply -f FILES/r.yaml "+flags+" --envfile FILES/address.env")
			if strings.Contains(got.Stderr, refusal) != tt.refused || (got.Code != 0) != tt.refused {
				t.Errorf("got %+v, want it refused: %t", got, tt.refused)
			}

			// In the process, a variable such as HTTP_PROXY would affect the connection.
			if value, set := os.LookupEnv("EXPORTED_BY_FILE"); set {
				t.Errorf("the process has the file's variable with the value %q, want it unset", value)
			}
		})
	}
}

func TestEnvironmentLimitsLists(t *testing.T) {
	sh := newProject(t, map[string]string{"default.env": ""})
	sh.expectOutput(t, "schedule list -e default", 0, "clean")
	sh.expectOutput(t, "schedule list -e staging", 0, "!clean")

	sh.mustRun(t, "apply -e staging")
	sh.writeFile(t, "staging.env", "TEAM=green\n")
	sh.mustRun(t, "apply -e staging --canary 5%")
	sh.expectOutput(t, "candidate list", 0, "staging")
	sh.expectOutput(t, "candidate list -e staging", 0, "staging")
	sh.expectOutput(t, "candidate list -e production", 0, "no candidates")
}
