package manifest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func TestVariablesInSteps(t *testing.T) {
	env := map[string]string{"N": "100", "ON": "true", "TEXT": `it's "{env.N}"`, "HIDDEN": "secret"}
	for step, want := range map[string]string{
		`{auth: {any: [{jwt: {audience: ["a{env.N}", 1.10]}}]}}`:        `{"audience":["a100",1.10]}`,
		`{module: m, options: {z: {env.N}, b: {env.ON}, a: "{env.N}"}}`: `{"z":100,"b":true,"a":"100"}`,
		`{module: m, options: {when: "a {env.TEXT}"}}`:                  `"a it's \"{env.N}\""`,
		`{cors: {origins: "{env.HIDDEN} {file.x}"}}`:                    `"{env.HIDDEN} {file.x}"`,
		`{cors: {}, when: "{env.ON} || {host} == '{env.TEXT}'"}`:        `"true || {host} == 'it\\'s \\\"{env.N}\\\"'"`,
		`{cors: {}, when: {env.ON}}`:                                    `"when":"true"`,
		`{ip: {allow: "{env.UNSET}"}}`:                                  "use: the environment variable UNSET is not set",
	} {
		files, err := Reader{
			LookupEnv:            func(name string) (string, bool) { return env[name], env[name] != "" },
			UnrestrictedEnvNames: []string{"N", "ON", "TEXT", "UNSET"},
			Stdin: strings.NewReader(
				"routes: [{name: r, paths: [/], methods: [GET], service: s, use: [" + step + "]}]",
			),
		}.Read([]string{Stdin})

		got := fmt.Sprint(err)
		if err == nil {
			got = string(files.Resources[0].Object.(*resource.Route).Use)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s:\ngot  %s\nwant %s", step, got, want)
		}
	}
}
