package tests

import (
	"bytes"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/controller/internal/render"
)

func TestRenderAndCheck(t *testing.T) {
	caddy := caddyPath(t)
	platform := manifest(
		refOf("Middleware", "edge/settings"),
		"spec: {gateway: {safeDefaults: true, trustedNamespaces: [shop]}}",
	) +
		manifest(
			refOf("Gateway", "edge/main"),
			"spec: {gatewayClassName: dgate, "+withSettings+", listeners: ["+
				httpListener+", "+tlsListener("tls", 443, "shop.test", "name: absent")+"]}",
		)

	app := manifest(refOf("Service", "a"), "spec: {ports: [{port: 80}]}") +
		manifest(refOf("Secret", "jwt"), "stringData: {key: hunter2}") +
		manifest(refOf("ConfigMap", "code"), `data: {m.ts: "export const requestModifier = () => {}"}`) +
		manifest(refOf("HTTPRoute", "r"), routeSpec(at("/api")+to("a")+using("m"))) +
		"---\n{apiVersion: apps/v1, kind: Deployment}\n"

	for spec, want := range map[string]string{
		"use: [jwt: {secret: jwt/key, audience: shop}, module: code/m.ts]": "",
		"public: true, use: [headers: {request_set: {V: 'a{host}'}}]":      "",
		"use: [module: code/m.ts]":                                         "it has no guard",
		"use: [key-auth: {typo: 1}]":                                       "typo",
		"use: [module: none/m.ts]":                                         "HTTPRoute shop/r: rules[0]: filters[0]",
		"uses: []":                                                         `document 6: Middleware m: unknown field "spec.uses"`,
	} {
		dir := t.TempDir()
		os.Mkdir(filepath.Join(dir, "app"), 0o700)
		os.WriteFile(filepath.Join(dir, "platform.yml"), []byte(platform), 0o600)
		os.WriteFile(
			filepath.Join(dir, "app/all.yaml"),
			[]byte(app+manifest(refOf("Middleware", "m"), "spec: {"+spec+"}")),
			0o600,
		)

		var rendered bytes.Buffer
		err := render.Command{Class: "dgate", Namespace: "shop", Stdout: &rendered, Stderr: io.Discard}.Run(dir)
		if strings.Contains(rendered.String(), "hunter2") {
			t.Errorf("the output has a secret: %s", &rendered)
		}

		// As in a pipe, the check runs even if render has failed, and its exit code counts.
		check := exec.Command(caddy, "dgate", "check", "-f", "-")
		check.Stdin = &rendered
		output, failed := check.CombinedOutput()
		if err != nil {
			output = []byte(err.Error())
		}
		if (failed == nil) != (want == "") || !strings.Contains(string(output), want) {
			t.Errorf("%s: got %v with %s, want %q", spec, failed, output, want)
		}
	}
}
