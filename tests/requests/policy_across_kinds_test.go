package requests

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/cli"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// crossedKind is a resource of a kind with a value for each field that can be set, and where the kind is left out.
type crossedKind struct {
	fields string   // in JSON; others come from these
	change []string // arguments of `dgate-cli <kind> set`; default: tags=b
	sealed string   // why a file that was exported cannot bring a deleted one back
}

// tellSecret is a module that knows what the admin API does not say.
const tellSecret = `import { getSecret } from "dgate/secret";
export const requestHandler = () => new Response(getSecret("x"));`

// crossedKinds has one for each kind, by name. They are in the namespace shop, where there are the service, module,
// collection and consumer base.
var crossedKinds = map[string]crossedKind{
	"namespace": {
		fields: `{"tags": ["a"], "preserveHost": true, "denyByDefault": true, "errors": "json", "use": [{"cors": {"origins": "*"}}]}`,
	},
	"service": {
		fields: `{"urls": ["https://localhost:1"], "retries": 2, "retryTimeout": "1s", "connectTimeout": "2s", "requestTimeout": "3s", "tlsSkipVerify": true,
		"totalTimeout": "4s", "retryOn": [429, 503], "discovery": "dns", "discoveryMaxAge": "1h", "instances": "", "subjectAltNames": [], "credential": {"secret": "absent", "header": "X-Key"}, "clientCertificate": "absent",
		"http2Only": true, "http2Window": "512KiB", "hideDGateHeaders": true, "literalPaths": true, "identityHeaders": {"X-User": "sub"}, "preserveHost": false, "disableQueryParams": true, "tags": ["a"], "proxy": {"flush_interval": -1}, "use": [{"cors": {"origins": "*"}}]}`,
	},
	"module": {
		fields: `{"payload": "ZXhwb3J0IGNvbnN0IHNjaGVkdWxlZCA9ICgpID0+IHt9", "moduleType": "javascript", "edition": 2027, "imports": ["base"], "schedule": "@yearly", "limits": {"cpu": "1s"}, "tags": ["a"]}`,
	},
	"route": {
		fields: `{"paths": ["/x/{id:[0-9]{1,3}}"], "methods": ["GET", "PURGE"], "public": true, "preserveHost": false, "stripPath": false, "forwardPrefix": false, "ownRedirects": false, "foreignRedirects": false, "service": "", "modules": ["base"],
		"split": [{"service": "base", "weight": 9}, {"service": "base", "weight": 1, "use": [{"module": "base"}]}],
		"hosts": ["x.test", "*.x.test"], "when": "header({'X-Beta': '1'})", "rewrite": "/v2/{id}", "tags": ["a"], "use": [{"ip": {"deny": "192.0.2.1"}, "when": "method('GET')"}]}`,
	},
	"domain": {
		fields: `{"patterns": ["x.test"], "ports": [10000], "priority": 7, "cert": "{$CERT}", "key": "{$KEY}", "defaultCert": true, "tls": "off", "prefetch": false, "clientCA": "{$CERT}", "clientCRL": "", "clientAuth": "optional", "tags": ["a"]}`,
		sealed: "the private key is not exported",
	},
	"collection": {fields: `{"schema": {"type": "object"}, "visibility": "public", "type": "document", "tags": ["a"]}`},
	"document": {
		fields: `{"data": {"n": 1, "list": ["a", null]}, "expiresAt": "2100-01-01T00:00:00Z"}`,
		change: []string{`data:={"n":2}`},
	},
	"secret": {
		fields: `{"data": "open sesame", "tags": ["a"]}`,
		sealed: "the value is not exported",
	},
	"consumer": {fields: `{"plan": "gold", "suspended": true, "data": {"n": 1}, "tags": ["a"]}`},
	"key": {
		fields: `{"consumer": "base", "value": "the-text-of-this-key", "expiresAt": "2100-01-01T00:00:00Z", "tags": ["a"]}`,
	},
	"token": {
		fields: `{"role": "write", "namespaces": ["shop"], "value": "the-text-of-this-token", "expiresAt": "2100-01-01T00:00:00Z", "tags": ["a"]}`,
	},
}

// crossing takes a resource through doors.
type crossing struct {
	*fixture.Gateway
	kind   *resource.Kind
	put    fields // what it is made of
	writes consoleWriter
	is     map[string]any // what the admin API says of it
}

// path is where the resource is; in gives the list that it is in.
func (c *crossing) path() (in, path string) {
	base := c.Admin + "/dgate/api/v1/" + c.kind.Name
	switch c.kind.Scope {
	case resource.Global:
		return base, base + "/x"
	case resource.InCollection:
		return base + "/shop/base", base + "/shop/base/x"
	}
	return base + "?namespace=shop", base + "/shop/x"
}

// key are the fields that name it.
func (c *crossing) key() fields {
	all := fields{}
	for _, name := range c.kind.KeyFields() {
		all[name] = map[string]string{"namespace": "shop", "collection": "base"}[name]
	}
	all[c.kind.KeyFields()[len(c.kind.KeyFields())-1]] = "x"
	return all
}

func (c *crossing) send(t *testing.T, method, url string, body any, header http.Header) *harness.Answer {
	t.Helper()
	data, err := json.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}

	answer, err := harness.Do(t.Context(), harness.Request{
		Method: method, URL: url, Header: header, Body: bytes.NewReader(data),
	})
	if err != nil {
		t.Fatal(err)
	}
	return answer
}

// store puts the resource, as the admin API wants it.
func (c *crossing) store(t *testing.T, header http.Header) *harness.Answer {
	t.Helper()
	_, path := c.path()
	if c.kind.Scope == resource.InCollection { // its body is the data alone
		return c.send(
			t, http.MethodPut, path+"?expiresAt="+url.QueryEscape(c.put["expiresAt"].(string)), c.put["data"], header,
		)
	}
	return c.send(t, http.MethodPut, path, c.put, header)
}

// readStored returns the resource without the fields that the store adds, or nil if it does not exist.
func (c *crossing) readStored(t *testing.T) map[string]any {
	t.Helper()
	_, path := c.path()
	answer := c.send(t, http.MethodGet, path, nil, nil)
	if answer.Status == http.StatusNotFound {
		return nil
	}

	var got struct{ Data map[string]any }
	dec := json.NewDecoder(strings.NewReader(answer.Body))
	dec.UseNumber()
	if err := dec.Decode(&got); err != nil {
		t.Fatalf("decoding the response to GET %s: %v\n%s", path, err, answer)
	}
	if answer.Status != http.StatusOK {
		t.Fatalf("GET %s: want 200 or 404, got %s", path, answer)
	}

	for _, name := range []string{"version", "createdAt", "updatedAt"} {
		delete(got.Data, name)
	}
	if c.kind.Name == "secret" {
		got.Data["text"] = c.Do(harness.Request{URL: "/base"}).Body
	}
	return got.Data
}

// expectOriginal wants the resource to be as it was first.
func (c *crossing) expectOriginal(t *testing.T, after string) {
	t.Helper()
	if diff := cmp.Diff(c.is, c.readStored(t)); diff != "" {
		t.Errorf("after %s (-before +now):\n%s", after, diff)
	}
}

// run runs a command and wants it to succeed.
func (c *crossing) run(t *testing.T, args ...string) (stdout string) {
	t.Helper()
	var out, errs strings.Builder
	code := cli.Run(
		t.Context(), append([]string{"--admin", c.Admin + "/dgate"}, args...), strings.NewReader(""), &out, &errs,
	)
	if code != 0 {
		t.Fatalf("dgate-cli %s: exit code %d\n%s%s", strings.Join(args, " "), code, out.String(), errs.String())
	}
	return out.String()
}

// command runs one for the resource.
func (c *crossing) command(t *testing.T, verb string, args ...string) string {
	t.Helper()
	all := []string{c.kind.Name, verb}
	if c.kind.Scope != resource.Global {
		all = append(all, "-n", "shop")
	}
	if c.kind.Scope == resource.InCollection {
		args = append(args, "collection=base")
	}
	return c.run(t, append(all, args...)...)
}

// exportAndReapply takes all resources through an export, and gives what there is after it was applied to changed ones
// and to none.
func exportAndReapply(t *testing.T, all []*crossing) (changed, deleted map[*crossing]any) {
	file := filepath.Join(t.TempDir(), "all.yaml")
	if err := os.WriteFile(file, []byte(all[0].run(t, "export", "--documents")), 0o600); err != nil {
		t.Fatal(err)
	}
	if text := all[0].run(t, "diff", "-f", file); !strings.Contains(text, "nothing to change") {
		t.Errorf("an export differs: %s", text)
	}

	apply := func() map[*crossing]any {
		// The plain API has written the document.
		all[0].run(t, "apply", "-f", file, "--yes", "--ignore", "overwritten-edit:document/shop/base/x")
		is := map[*crossing]any{}
		for _, c := range all {
			is[c] = c.readStored(t)
		}
		return is
	}

	for _, c := range all {
		c.change(t)
	}
	changed = apply()
	for _, c := range slices.Backward(all) {
		if crossedKinds[c.kind.Name].sealed == "" && !c.kind.IsCredential { // no file undoes a revocation
			c.command(t, "delete", "x")
		}
	}

	return changed, apply()
}

// startKindsGateway runs a Caddy whose site has the routes of the namespace shop, with what the resources of
// crossedKinds need.
func startKindsGateway(t *testing.T) *fixture.Gateway {
	g := fixture.Start(t, harness.Replace(fixture.Caddyfile, "\tdgate\n}", "\tdgate {\n\t\tnamespace shop\n\t}\n}"))
	base := []fixture.Operation{{Kind: "namespace", Put: fields{"name": "shop"}}}
	for kind, f := range map[string]fields{
		"service": {"urls": []string{"http://localhost:1"}}, "module": {"payload": []byte(tellSecret)},
		"collection": {}, "consumer": {},
		"route": {"paths": []string{"/base"}, "methods": []string{"GET"}, "modules": []string{"base"}},
	} {
		maps.Copy(f, fields{"name": "base", "namespace": "shop"})
		base = append(base, fixture.Operation{Kind: kind, Put: f})
	}

	data, err := json.Marshal(fields{"operations": base})
	if err != nil {
		t.Fatal(err)
	}
	g.Apply(string(data))
	return g
}

// createWithAllFields stores the resource of a kind, and looks whether it has all fields.
func (c *crossing) createWithAllFields(t *testing.T, text string) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &c.put); err != nil {
		t.Fatalf("decoding the fields of the %s: %v", c.kind.Name, err)
	}
	if answer := c.store(t, nil); answer.Status != http.StatusCreated {
		t.Fatalf("creating the %s: want 201, got %s", c.kind.Name, answer)
	}

	c.is = c.readStored(t)
	for _, field := range c.kind.Fields {
		if _, put := c.put[field.Name]; !put && c.is[field.Name] == nil {
			t.Errorf("add a value for the field %s to %s in crossedKinds", field.Name, c.kind.Name)
		}
		if field.Secret && strings.Contains(fmt.Sprint(c.is[field.Name]), fmt.Sprint(c.put[field.Name])) {
			t.Errorf("%s: the value of %s is shown: %v", c.kind.Name, field.Name, c.is)
		}
	}
}

// TestAcrossKinds takes a resource of each kind through each door, or has the reason why it does not go through.
func TestAcrossKinds(t *testing.T) {
	t.Parallel()
	g, writes := startKindsGateway(t), newConsoleWriter(t)
	cert, key := resourcetest.Certificate(t, "x.test")
	text := strings.NewReplacer(
		"{$CERT}", strings.ReplaceAll(cert, "\n", `\n`), "{$KEY}", strings.ReplaceAll(key, "\n", `\n`),
	)

	var columns []string
	for _, door := range doors {
		columns = append(columns, door.name)
	}
	table := newGrid("kind", append(columns, "files", "backup")...)
	var all []*crossing

	for _, kind := range resource.AllKinds {
		of, ok := crossedKinds[kind.Name]
		if !ok {
			t.Fatalf("add the kind %s to crossedKinds, with a value for each field", kind.Name)
		}
		c := &crossing{Gateway: g, kind: kind, writes: writes}
		c.createWithAllFields(t, text.Replace(of.fields))
		for _, door := range doors {
			table.try(t, kind.Name, door.name, "", func(t *testing.T) { door.pass(c, t) })
		}
		all = append(all, c)
	}

	changed, deleted := exportAndReapply(t, all)
	for _, c := range all {
		table.try(t, c.kind.Name, "files", "", func(t *testing.T) {
			for after, now := range map[string]any{"apply": changed[c], "delete and apply": deleted[c]} {
				if diff := cmp.Diff(any(c.is), now); diff != "" {
					t.Errorf("after %s (-before +now):\n%s", after, diff)
				}
			}
		})
		if sealed := crossedKinds[c.kind.Name].sealed; sealed != "" {
			table.limit(c.kind.Name, "files", "one that was deleted does not come back: "+sealed)
		}
	}

	deleteAndRestore(t, all)
	for _, c := range all {
		table.try(t, c.kind.Name, "backup", "", func(t *testing.T) { c.expectOriginal(t, "restore") })
	}
	t.Log(table)
}

// deleteAndRestore deletes all resources, and restores them.
func deleteAndRestore(t *testing.T, all []*crossing) {
	file := filepath.Join(t.TempDir(), "backup")
	all[0].run(t, "backup", "-o", file)
	for _, c := range slices.Backward(all) {
		c.command(t, "delete", "x")
	}
	all[0].run(t, "restore", file, "--yes", "--credentials", "restore")
}
