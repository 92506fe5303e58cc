package requests

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// doors are the ways to a resource. Each leaves it as it was.
var doors = []struct {
	name string
	pass func(c *crossing, t *testing.T)
}{
	{"admin API", (*crossing).checkAdminAPI},
	{"dgate-cli", (*crossing).checkCLI},
	{"console", (*crossing).checkConsole},
	{"candidate", (*crossing).checkCandidate},
	{"revert", (*crossing).checkRevert},
	{"rollback", (*crossing).checkRollback},
}

func (c *crossing) checkAdminAPI(t *testing.T) {
	list, path := c.path()
	want := func(answer *harness.Answer, status int) *harness.Answer {
		t.Helper()
		if answer.Status != status {
			t.Errorf("want %d: %s", status, answer)
		}
		return answer
	}

	want(c.store(t, http.Header{"If-None-Match": {"*"}}), http.StatusPreconditionFailed)
	tag := want(c.send(t, http.MethodGet, path, nil, nil), http.StatusOK).Header.Get("ETag")
	if again := want(
		c.store(t, http.Header{"If-Match": {tag}}), http.StatusOK,
	).Header.Get("ETag"); tag == "" || again != tag {
		t.Errorf("the same again has the ETag %s, not %s", again, tag)
	}

	want(c.store(t, http.Header{"If-Match": {`"1"`}}), http.StatusPreconditionFailed)
	if all := want(c.send(t, http.MethodGet, list, nil, nil), http.StatusOK); !strings.Contains(all.Body, `"x"`) {
		t.Errorf("the list lacks it: %s", all)
	}
	want(c.send(t, http.MethodDelete, path, nil, http.Header{"If-Match": {`"1"`}}), http.StatusPreconditionFailed)
	want(c.send(t, http.MethodDelete, path, nil, http.Header{"If-Match": {tag}}), http.StatusNoContent)
	want(c.send(t, http.MethodGet, path, nil, nil), http.StatusNotFound)
	want(c.store(t, http.Header{"If-None-Match": {"*"}}), http.StatusCreated)
	c.expectOriginal(t, "PUT")
}

func (c *crossing) checkCLI(t *testing.T) {
	c.command(t, "delete", "x")
	args := []string{"x"}
	for name, value := range c.put {
		data, err := json.Marshal(value)
		if err != nil {
			t.Fatal(err)
		}
		args = append(args, name+":="+string(data))
	}

	c.command(t, "create", args...)
	c.expectOriginal(t, "create")
	c.change(t)
	for _, text := range []string{c.command(t, "get", "x"), c.command(t, "list")} {
		if !strings.Contains(text, `"x"`) {
			t.Errorf("get or list lack it: %s", text)
		}
	}

	c.reset(t)
}

// change changes it by a command.
func (c *crossing) change(t *testing.T) {
	t.Helper()
	args := crossedKinds[c.kind.Name].change
	if args == nil {
		args = []string{"tags=b"}
	}
	c.command(t, "set", append([]string{"x"}, args...)...)
	if cmp.Equal(c.is, c.readStored(t)) {
		t.Error("set has changed nothing")
	}
}

// reset makes it as it was first.
func (c *crossing) reset(t *testing.T) {
	t.Helper()
	if answer := c.store(t, nil); answer.Status/100 != 2 {
		t.Fatalf("storing the original %s again: want 2xx, got %s", c.kind.Name, answer)
	}
	c.expectOriginal(t, "PUT")
}

// saveForm changes fields of the resource as the form of the console does; nil takes one out.
func (c *crossing) saveForm(t *testing.T, query string, change fields) (said string) {
	t.Helper()
	_, path := c.path()
	var stored struct{ Data fields }
	if err := json.Unmarshal([]byte(c.send(t, http.MethodGet, path, nil, nil).Body), &stored); err != nil {
		t.Fatal(err)
	}

	put := maps.Clone(stored.Data)
	maps.Copy(put, change)
	maps.DeleteFunc(put, func(name string, value any) bool {
		return value == nil || slices.Contains([]string{"version", "createdAt", "updatedAt"}, name)
	})

	answer := c.send(
		t, http.MethodPost, c.Admin+"/dgate/api/v1/apply"+query,
		fields{"operations": []any{fields{"kind": c.kind.Name, "put": put, "ifVersion": stored.Data["version"]}}}, nil,
	)
	if answer.Status != http.StatusOK {
		t.Fatalf("saving the form of the %s with the change %v: want 200, got %s", c.kind.Name, change, answer)
	}

	return answer.Body
}

// checkConsole saves the form, and does what is shown beside it: a resource file and a command.
func (c *crossing) checkConsole(t *testing.T) {
	if said := c.saveForm(t, "?dryRun=true", nil); !strings.Contains(said, `"unchanged"`) {
		t.Errorf("a form that nobody has touched changes something: %s", said)
	}
	file := filepath.Join(t.TempDir(), "x.yaml")
	text, _ := c.writes(t, c.kind, c.is, nil)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if said := c.run(t, "diff", "-f", file); !strings.Contains(said, "nothing to change") {
		t.Errorf("the resource file differs: %s", said)
	}

	emptied := fields{} // what can be
	for _, f := range c.kind.Fields {
		if !f.Required && !slices.Contains(c.kind.KeyFields(), f.Name) && f.Name != "hash" {
			emptied[f.Name] = nil
		}
	}

	c.saveForm(t, "", emptied)
	least := c.readStored(t)
	c.reset(t)
	response := maps.Clone(least)
	response["version"] = 1 // by which the console knows that a false may be inherited
	_, command := c.writes(t, c.kind, response, c.is)
	c.run(t, shellWords(command)[1:]...)
	if diff := cmp.Diff(least, c.readStored(t)); diff != "" || cmp.Equal(least, c.is) {
		t.Errorf("%s (-form +command):\n%s", command, diff)
	}

	c.reset(t)
}

// shellWords splits a shell command into its words.
func shellWords(command string) (all []string) {
	quoted, word := false, ""
	for i := 0; i < len(command); i++ {
		switch char := command[i]; {
		case char == '\'':
			quoted = !quoted
		case char == '\\' && !quoted:
			i++
			word += string(command[i])
		case char == ' ' && !quoted:
			all, word = append(all, word), ""
		default:
			word += string(char)
		}
	}

	return append(all, word)
}

// checkCandidate changes it together with a route that can be tried.
func (c *crossing) checkCandidate(t *testing.T) {
	c.change(t)
	changed := c.readStored(t)
	c.reset(t)
	delete(changed, "text")

	route := fields{
		"name":      "base",
		"namespace": "shop",
		"paths":     []string{"/base"},
		"methods":   []string{"GET"},
		"modules":   []string{"base"},
		"tags":      []string{c.kind.Name},
	}

	answer := c.send(
		t, http.MethodPut, c.Admin+"/dgate/candidate?rehearse=1h",
		fields{"operations": []any{fields{"kind": "route", "put": route}, fields{"kind": c.kind.Name, "put": changed}}},
		nil,
	)
	if answer.Status != http.StatusOK {
		t.Fatalf("starting a rehearsal of the changed %s: want 200, got %s", c.kind.Name, answer)
	}

	c.expectOriginal(t, "a rehearsal")
	c.run(t, "candidate", "promote")
	now := c.readStored(t)
	delete(now, "text")
	if diff := cmp.Diff(changed, now); diff != "" {
		t.Errorf("(-candidate +promoted):\n%s", diff)
	}

	c.reset(t)
}

func (c *crossing) checkRevert(t *testing.T) {
	revert := []string{"revert", "--yes"}
	if c.kind.IsCredential {
		revert = append(revert, "--credentials=restore")
	}
	c.change(t)
	c.run(t, append(revert, fmt.Sprint(c.History(1)[0]))...)
	c.expectOriginal(t, "revert of a change")
	c.command(t, "delete", "x")
	c.run(t, append(revert, fmt.Sprint(c.History(1)[0]))...)
	c.expectOriginal(t, "revert of a delete")
}

func (c *crossing) checkRollback(t *testing.T) {
	c.change(t)
	said := c.run(t, "history", "show", fmt.Sprint(c.History(1)[0]))
	for _, f := range c.kind.Fields {
		if !f.Secret {
			continue
		}
		if value, _ := c.put[f.Name].(string); value != "" && strings.Contains(said, value) {
			t.Errorf("history show reveals the value of the secret field %s:\n%s", f.Name, said)
		}
	}
	if !strings.Contains(said, c.kind.Name) {
		t.Errorf("history show does not name the changed kind %s:\n%s", c.kind.Name, said)
	}

	changed := c.readStored(t)
	c.command(t, "delete", "x")
	answer := c.send(
		t, http.MethodPost, c.Admin+"/dgate/history/rollback", fields{"kind": c.kind.Name, "key": c.key()}, nil,
	)
	if diff := cmp.Diff(changed, c.readStored(t)); diff != "" {
		t.Errorf("(-before +rolled back):\n%s%s", diff, answer)
	}

	c.reset(t)
}
