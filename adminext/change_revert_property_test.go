package adminext_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/zap"
	"pgregory.net/rapid"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/adminext/admintest"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// restorable is an app whose backups and restores are those of its node.
type restorable struct {
	*admintest.App
	node *raftstorage.Node
}

func (a restorable) Operations() adminext.Cluster { return nodeOperations{a.Others, a.node} }

type nodeOperations struct {
	adminext.Cluster
	node *raftstorage.Node
}

func (o nodeOperations) Restore(ctx context.Context, r io.Reader) error {
	return o.node.Restore(ctx, r)
}

func (o nodeOperations) Backup(ctx context.Context, w io.Writer) error {
	_, err := o.node.Backup(ctx, w)
	return err
}

// hosts is the model of the store: the upstream host of each service.
type hosts map[string]string

// printed is a change with the index that its response had.
type printed struct {
	index         uint64
	before, after hosts
}

// revertMachine runs random operations on a node with a data directory and a resource file.
type revertMachine struct {
	ctx     context.Context
	root    string
	dir     string
	app     restorable
	model   hosts
	history []printed
	backups []savedModel
	file    string // the host of the service "a" in the resource file
	edits   int
}

type savedModel struct {
	data    string
	model   hosts
	history []printed
}

// TestRevertUndoesPrintedIndex: after any changes, restores and restarts, reverting the index in a response undoes
// that change and nothing else, or is rejected because one of its resources has changed since.
func TestRevertUndoesPrintedIndex(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds")
	}
	app, root := admintest.New(t), t.TempDir()

	seedtest.Check(t, mark.Sample(t, 4, 12), func(rt *rapid.T) {
		m := &revertMachine{ctx: t.Context(), root: root, app: restorable{App: app}, file: "file"}
		defer m.stop(rt)
		m.newCluster(rt)
		rt.Repeat(map[string]func(*rapid.T){
			"": m.check, "put": m.put, "delete": m.delete, "apply": m.apply, "revert": m.revert,
			"revert again": m.revert,
			"backup":       m.backup, "restore": m.restore, "restart": m.restart,
		})
	})
}

func (m *revertMachine) newCluster(t *rapid.T) {
	var err error
	if m.dir, err = os.MkdirTemp(m.root, ""); err != nil { //nolint:usetesting // rapid.T has no TempDir
		t.Fatal(err)
	}
	m.model, m.history = hosts{"a": m.file}, nil
	m.start(t)
}

func (m *revertMachine) stop(t *rapid.T) {
	if m.app.node != nil {
		if err := m.app.node.Close(m.ctx); err != nil {
			t.Error(err)
		}
	}
}

func (m *revertMachine) start(t *rapid.T) {
	m.stop(t)
	node := raftstorage.New(raftstorage.Config{Dir: m.dir})
	m.app.node, m.app.Store = node, node
	if err := node.Open(m.ctx); err != nil {
		t.Fatal(err)
	}

	listed := []change.Listed{
		{
			File:   "f.yaml",
			Object: &resource.Service{Name: "a", Namespace: "default", URLs: []string{"http://" + m.file}},
		},
	}
	_, err := m.app.Writer().LoadFiles(
		state.WithOrigin(m.ctx, state.Origin{Source: "file"}), node.Status().ID, change.Files{Listed: listed},
		change.LoadEdits,
	)
	if err != nil {
		t.Fatal(err)
	}
}

func (m *revertMachine) restart(t *rapid.T) {
	if rapid.IntRange(0, 3).Draw(t, "edit") == 3 {
		m.edits++
		m.file = fmt.Sprint("file", m.edits)
		m.model = maps.Clone(m.model)
		m.model["a"] = m.file
	}
	m.start(t)
}

func (m *revertMachine) send(method, path, body string) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(
		m.ctx, method, "http://localhost/dgate/"+path, strings.NewReader(body),
	)
	r.RemoteAddr = "127.0.0.1:1"
	adminext.New(func() (adminext.App, error) { return m.app, nil }, zap.NewNop()).ServeHTTP(w, r)
	return w
}

func (m *revertMachine) mustSend(t *rapid.T, method, path, body string) *httptest.ResponseRecorder {
	w := m.send(method, path, body)
	if w.Code >= 300 {
		t.Fatalf("%s %s = %d %s, want success", method, path, w.Code, w.Body)
	}
	return w
}

// recordChange notes a change, and checks that all indexes of its response agree and can be waited for.
func (m *revertMachine) recordChange(t *rapid.T, w *httptest.ResponseRecorder, after hosts) {
	if maps.Equal(m.model, after) {
		return
	}
	index, err := strconv.ParseUint(w.Header().Get("X-DGate-Index"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}

	var body struct {
		Data struct{ Index, Version uint64 }
	}
	if json.Unmarshal(w.Body.Bytes(), &body) == nil && max(body.Data.Index, body.Data.Version) != index {
		t.Fatalf("X-DGate-Index is %d, and the body %s", index, w.Body)
	}

	m.mustSend(t, "GET", fmt.Sprint("api/v1/service?index=", index), "")
	m.history = append(slices.Clip(m.history), printed{index, m.model, after})
	m.model = after
}

func drawName(t *rapid.T) string {
	return rapid.SampledFrom([]string{"a", "b", "c", "d"}).Draw(t, "name")
}

// drawService changes a service of a model, and returns its JSON.
func drawService(t *rapid.T, in hosts, name string) string {
	in[name] = fmt.Sprint("host", rapid.IntRange(0, 9).Draw(t, "host"))
	return fmt.Sprintf(`{"name": %q, "urls": ["http://%s"]}`, name, in[name])
}

func (m *revertMachine) put(t *rapid.T) {
	name, after := drawName(t), maps.Clone(m.model)
	path := rapid.SampledFrom([]string{"api/v1/service", "api/v1/service/default/" + name}).Draw(t, "path")
	m.recordChange(t, m.mustSend(t, "PUT", path, drawService(t, after, name)), after)
}

func (m *revertMachine) delete(t *rapid.T) {
	name, after := drawName(t), maps.Clone(m.model)
	if after[name] == "" {
		t.Skip("no such service")
	}
	delete(after, name)
	m.recordChange(t, m.mustSend(t, "DELETE", "api/v1/service/default/"+name, ""), after)
}

// apply changes several services, at once or by promoting a candidate.
func (m *revertMachine) apply(t *rapid.T) {
	after := maps.Clone(m.model)
	var ops []string
	for _, name := range rapid.SliceOfNDistinct(rapid.Custom(drawName), 1, 3, rapid.ID).Draw(t, "names") {
		ops = append(ops, `{"kind": "service", "put": `+drawService(t, after, name)+`}`)
	}

	body := `{"operations": [` + strings.Join(ops, ",") + `]}`
	if maps.Equal(m.model, after) || rapid.Bool().Draw(t, "at once") {
		m.recordChange(t, m.mustSend(t, "POST", "api/v1/apply", body), after)
		return
	}

	m.mustSend(t, "PUT", "candidate?canary=5", body)
	m.recordChange(t, m.mustSend(t, "POST", "candidate/promote", ""), after)
}

func (m *revertMachine) revert(t *rapid.T) {
	if len(m.history) == 0 {
		t.Skip("no change yet")
	}
	p := m.history[len(m.history)-1-rapid.IntRange(0, len(m.history)-1).Draw(t, "age")]
	path, after := fmt.Sprintf("history/%d/revert", p.index), maps.Clone(m.model)

	for _, name := range []string{"a", "b", "c", "d"} {
		switch now := m.model[name]; {
		case p.before[name] == p.after[name], now == p.before[name]:
		case now != p.after[name]:
			if w := m.send("POST", path, ""); !strings.Contains(w.Body.String(), "has changed again") {
				t.Fatalf("%s: %d %s, although %s has changed since", path, w.Code, w.Body, name)
			}
			return
		case p.before[name] == "":
			delete(after, name)
		default:
			after[name] = p.before[name]
		}
	}

	m.recordChange(t, m.mustSend(t, "POST", path, ""), after)
}

func (m *revertMachine) backup(t *rapid.T) {
	m.backups = append(
		m.backups,
		savedModel{m.mustSend(t, "POST", "cluster/backup", "").Body.String(), m.model, m.history},
	)
}

func (m *revertMachine) restore(t *rapid.T) {
	if len(m.backups) == 0 {
		t.Skip("no backup yet")
	}
	b := m.backups[rapid.IntRange(0, len(m.backups)-1).Draw(t, "backup")]
	if rapid.Bool().Draw(t, "new cluster") {
		m.newCluster(t)
	}

	index := m.mustSend(t, "POST", "cluster/restore", b.data).Header().Get("X-DGate-Index")
	w := m.send(http.MethodPost, "history/"+index+"/revert", "")
	if !strings.Contains(w.Body.String(), "restored a backup") {
		t.Fatalf("index %s is not that of the restore: %d %s", index, w.Code, w.Body)
	}

	m.model, m.history = b.model, b.history
}

func (m *revertMachine) check(t *rapid.T) {
	var list struct {
		Data []struct {
			Name string
			URLs []string
		}
	}

	if err := json.Unmarshal(m.mustSend(t, "GET", "api/v1/service", "").Body.Bytes(), &list); err != nil {
		t.Fatal(err)
	}
	got := hosts{}
	for _, s := range list.Data {
		got[s.Name] = strings.TrimPrefix(s.URLs[0], "http://")
	}

	if diff := cmp.Diff(m.model, got); diff != "" {
		t.Fatalf("services (-want +got):\n%s", diff)
	}
}
