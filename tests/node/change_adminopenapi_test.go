package node

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// describedAPI calls operations by ID, and checks requests and responses against the server's OpenAPI description.
type describedAPI struct {
	*fixture.Gateway
	t         *testing.T
	doc       *openapi3.T
	compiler  *jsonschema.Compiler
	endpoints map[string][2]string // method and path
	succeeded map[string]bool
	index     string // of the last response
}

func newDescribedAPI(t *testing.T, g *fixture.Gateway) *describedAPI {
	t.Helper()
	got := g.Do(harness.Request{URL: g.Admin + "/dgate/schema/openapi"})
	if got.Status != http.StatusOK {
		t.Fatalf("GET the OpenAPI description = %s, want 200", got)
	}

	doc, err := openapi3.NewLoader().LoadFromData([]byte(got.Body))
	if err != nil {
		t.Fatal(err)
	}
	if err := doc.Validate(t.Context()); err != nil {
		t.Fatal(err)
	}

	a := &describedAPI{g, t, doc, jsonschema.NewCompiler(), map[string][2]string{}, map[string]bool{}, ""}
	tree := jsonInstance(t, []byte(got.Body))
	closeObjects(t, tree)
	a.compiler.AssertFormat()
	if err := a.compiler.AddResource("urn:api", tree); err != nil {
		t.Fatal(err)
	}

	for path, item := range doc.Paths.Map() {
		for method, op := range item.Operations() {
			a.endpoints[op.OperationID] = [2]string{method, path}
			for _, p := range op.Parameters {
				if p.Value.In != "path" && p.Value.Description == "" {
					t.Errorf("parameter %s of %s has no description", p.Value.Name, op.OperationID)
				}
			}
		}
	}

	return a
}

// closeObjects makes undescribed properties an error. It reports objects for which generated clients allow no
// properties.
func closeObjects(t *testing.T, v any) {
	t.Helper()
	if m, ok := v.(map[string]any); ok {
		for _, member := range m {
			closeObjects(t, member)
		}
		if m["properties"] != nil {
			m["additionalProperties"] = false
		} else if m["type"] == "object" && m["additionalProperties"] == nil {
			t.Errorf("%v needs additionalProperties", m)
		}
	}
}

func (a *describedAPI) validate(at, media, body string) {
	a.t.Helper()
	schema, err := a.compiler.Compile("urn:api" + at + "/content/" + strings.ReplaceAll(media, "/", "~1") + "/schema")
	if err == nil {
		err = schema.Validate(jsonInstance(a.t, []byte(body)))
	}
	if err != nil {
		a.t.Errorf("%v\n%.500s", err, body)
	}
}

// call takes an operation's ID with an optional query. Every resource is named x.
func (a *describedAPI) call(operation, body string) string {
	a.t.Helper()
	id, query, _ := strings.Cut(operation, "?")
	method, path := a.endpoints[id][0], a.endpoints[id][1]
	op := a.doc.Paths.Value(path).GetOperation(method)
	at := "#/paths/" + strings.ReplaceAll(path, "/", "~1") + "/" + strings.ToLower(method)
	if op.Parameters.GetByInAndName("query", "collection") != nil {
		query += "&collection=x"
	}

	path = strings.NewReplacer(
		"{namespace}", "default", "{name}", "x", "{collection}", "x", "{id}", "x", "{index}", a.index,
	).Replace(path)
	req, _ := http.NewRequestWithContext(a.t.Context(), method, a.Admin+path+"?"+query, strings.NewReader(body))
	for name := range req.URL.Query() {
		if op.Parameters.GetByInAndName("query", name) == nil {
			a.t.Errorf("%s has no parameter %s", id, name)
		}
	}
	if strings.HasPrefix(body, "{") {
		a.validate(at+"/requestBody", "application/json", body)
	}

	resp, err := harness.Client.Do(req)
	if err != nil {
		a.t.Fatal(err)
	}
	defer resp.Body.Close()
	media, _, _ := strings.Cut(resp.Header.Get("Content-Type"), ";")
	var data []byte
	if media == "application/x-ndjson" {
		data, _ = bufio.NewReader(resp.Body).ReadBytes('\n')
	} else {
		data, _ = io.ReadAll(resp.Body)
	}

	a.index, a.succeeded[id] = resp.Header.Get("X-DGate-Index"), a.succeeded[id] || resp.StatusCode < 300
	switch response := op.Responses.Status(resp.StatusCode); {
	case response == nil:
		a.t.Logf("%s: %s", id, data)
		a.validate(op.Responses.Default().Ref, media, string(data))
	case strings.HasSuffix(media, "json"):
		a.validate(at+"/responses/"+strconv.Itoa(resp.StatusCode), media, string(data))
	case response.Value.Content[media] == nil && len(data)+len(response.Value.Content) > 0:
		a.t.Errorf("%s responds with the undescribed media type %q", id, media)
	}

	return string(data)
}

// callAll calls those of the operations that exist.
func (a *describedAPI) callAll(body string, ids ...string) {
	for _, id := range ids {
		if _, ok := a.endpoints[id]; ok {
			a.call(id, body)
		}
	}
}

func TestOpenAPI(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	a := newDescribedAPI(t, fixture.Start(
		t,
		strings.NewReplacer("storage memory", "", "timeout 2s", "timeout 1m", "cpu 1s", "cpu 30s").
			Replace(fixture.Caddyfile),
	))
	if got, want := len(a.endpoints), len(adminext.Endpoints()); got != want {
		t.Errorf("%d operations for %d endpoints", got, want)
	}

	for _, name := range []string{"use", "proxy", "credential"} {
		if a.doc.Components.Schemas["Service"].Value.Properties[name].Value.Type == nil {
			t.Errorf("a stored service's %s has no type, so a generated client cannot send it back", name)
		}
	}

	encode := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
	const key = "a-key-of-the-consumer"
	bodies := map[string]string{
		"service": `,"urls":["` + up.URL + `"],"requestTimeout":"1m","proxy":{"flush_interval":-1}`,
		"module": `,"schedule":"@yearly","payload":"` +
			encode(`export const scheduled = () => {}, requestModifier = () => console.log(1)`) + `"`,
		"route":      `,"paths":["/x"],"service":"x","modules":["x"],"use":[{"key-auth":{}},{"rate-limit":{"limit":2,"window":"day"}}]`,
		"domain":     `,"patterns":["*"],"tls":"off"`,
		"collection": `,"visibility":"public"`,
		"document":   `,"collection":"x","data":[1]`,
		"secret":     `,"data":"s"`,
		"key":        `,"consumer":"x","expiresAt":"2999-01-01","value":"` + key + `"`,
		"token":      `,"role":"read","value":"the-text-of-a-token"`,
	}

	title := func(kind *resource.Kind) string { return strings.ToUpper(kind.Name[:1]) + kind.Name[1:] }
	for _, kind := range resource.AllKinds {
		put, keys := "put"+title(kind), kind.KeyFields()
		bodies[kind.Name] = fmt.Sprintf(`{%q:"x"%s}`, keys[len(keys)-1], bodies[kind.Name])
		a.callAll(bodies[kind.Name], put, put, put+"ByQuery", put+"ByBody")
	}

	batch := `{"operations":[{"kind":"route","put":{"name":"x","paths":["/x"],"service":"x"}}]}`
	a.call("apply?dryRun=true", batch)
	a.call("compare", batch)
	a.call("replaceInstances", `{"addresses":["a.test:80"]}`)
	a.call("editInstances", `{"add":["b.test:80"],"remove":["a.test:80"]}`)
	a.call("listUnlisted", `{"project":"shop","listed":{"route":{"default":["x"]}}}`)
	a.call("startCandidate?rehearse=1h", batch)
	for _, path := range []string{"/x", "/x?status=500", "/x", "/nowhere"} {
		a.Do(harness.Request{URL: path, Header: http.Header{"X-Api-Key": {key}}})
	}

	a.call("tail?since=1h", "")
	a.call("listUsage?format=csv", "")
	for _, id := range []string{"listRoutes", "getRoute"} {
		const want = `"references":["module/x","namespace/default","service/x"]`
		if got := a.call(id+"?references=true", ""); !strings.Contains(got, want) {
			t.Errorf("%s = %s, want %s", id, got, want)
		}
	}
	a.call("explain", `{"method":"GET","url":"/x"}`)
	a.call("testModule", `{"module":`+bodies["module"]+`,"request":{"method":"GET","url":"/x"},"skipGuards":true}`)
	a.call("runSchedule", `{"module":"x"}`)

	for _, id := range slices.Sorted(maps.Keys(a.endpoints)) {
		if e := a.endpoints[id]; e[0] == http.MethodGet && id != "tail" {
			a.callAll("", id)
			if command, ok := strings.CutPrefix(id, "getRaft"); ok {
				a.call("postRaft"+command, "")
			}
		}
	}

	a.call("continueCandidate?canary=50,100&step=1h", "")
	a.call("abortCandidate", "")
	a.call("startCandidate?canary=50", batch)
	a.call("promoteCandidate", "")
	a.call("importFile", `{"content":"`+encode("consumers: [{name: y}]")+`"}`)
	index := a.index
	a.call("getTransaction", "")

	a.index = index
	a.call("revert", "")
	a.call("rollback", `{"kind":"route","key":{"name":"x"}}`)
	a.callAll("", "resetConsumerUsage", "takeSnapshot", "postRaftSnapshot")
	backup := a.call("getBackup", "")

	for _, kind := range slices.Backward(resource.AllKinds) {
		for suffix, body := range map[string]string{"": "", "ByQuery": "", "s": "", "ByBody": `{"name":"x"}`} {
			if id := "delete" + title(kind) + suffix; a.endpoints[id][0] != "" {
				a.call("put"+title(kind), bodies[kind.Name])
				a.call(id, body)
			}
		}
	}

	a.callAll(backup, "previewRestore", "restoreKeepingInstances", "restoreDroppingUnreadable", "restore")

	// These cannot succeed on a single node, so only their errors are checked.
	failing := strings.Fields(
		`joinCluster leaveCluster removeMember deleteMember transferLeadership recoverCluster getJoinToken
		getJoinTokenLocally postRaftAddVoter postRaftAddNonvoter postRaftDemoteVoter postRaftRemoveServer postRaftShutdown
		postRaftLeadershipTransfer postRaftLeadershipTransferToServer`,
	)

	a.callAll("", failing...)
	for id, e := range a.endpoints {
		if !a.succeeded[id] && !slices.Contains(failing, id) {
			t.Errorf("%s has no successful call", id)
		}
		if strings.HasPrefix(e[1], "/dgate/stats") { // their errors list their parameters
			_, list, _ := strings.Cut(a.Do(harness.Request{URL: a.Admin + e[1] + "?x"}).Body, ": use ")
			list, _, _ = strings.Cut(list, `"`)
			for name := range strings.SplitSeq(list, ", ") {
				if a.doc.Paths.Value(e[1]).Get.Parameters.GetByInAndName("query", name) == nil {
					t.Errorf("%s has no parameter %s", id, name)
				}
			}
		}
	}
}
