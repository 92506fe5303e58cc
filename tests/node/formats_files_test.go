package node

import (
	"net/http"
	"os"
	"path/filepath"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// This file has the stored records that keep resource files from overwriting something.

// formatInput returns the absolute path of a file in testdata/formats.
func (s *stored) formatInput(name string) string {
	return absolutePath(s.t, filepath.Join("../testdata/formats", name))
}

// formatStrictNamespace has the fields that namespaces have up to format 12. The node's record of the file covers them.
const formatStrictNamespace = "namespaces: [{name: listed, strictPaths: true, strictGuards: true, tags: [file]}]"

// listStrictNamespace adds formatStrictNamespace to the files of listResources.
func (s *stored) listStrictNamespace() {
	s.must(os.WriteFile(filepath.Join(s.Dir, "strict.yaml"), []byte(formatStrictNamespace), 0o600))
	s.Setenv("RESOURCES", s.Env()["RESOURCES"]+" strict.yaml")
}

// checkStrictNamespace checks that the node does not take the unchanged file for an edit, which would undo a command.
func (s *stored) checkStrictNamespace() {
	var namespace struct{ Tags []string }
	s.getAdminData("/api/v1/namespace/listed", &namespace)
	s.checkEqual("the tags of the listed namespace", []string{"edited"}, namespace.Tags)
}

// revokeByHand applies revoked.yaml, and revokes its credentials. The history would tell of that too, so a restore
// takes it back to the time before, and only the records of the revocations remain.
func (s *stored) revokeByHand(cli string) {
	backup := filepath.Join(s.Dir, "before-revoking")
	s.run(cli, "apply", "-f", s.formatInput("revoked.yaml"))
	s.run(cli, "backup", "-o", backup)

	s.run(cli, "key", "delete", "leaked", "-n", "revoked")
	s.run(cli, "token", "delete", "leaked")
	s.run(cli, "secret", "delete", "leaked", "-n", "revoked")
	s.run(cli, "consumer", "set", "debtor", "-n", "revoked", "suspended=true")
	s.run(cli, "domain", "set", "devices", "-n", "revoked", "clientCRL@="+s.formatInput("revoked.crl"))

	s.run(cli, "restore", backup, "--yes")
}

// checkRevocations checks that revoked.yaml does not bring back what revokeByHand has revoked.
func (s *stored) checkRevocations() {
	s.run("dgate-cli", "apply", "-f", s.formatInput("revoked.yaml"))

	for _, path := range []string{"key/revoked/leaked", "token/leaked", "secret/revoked/leaked"} {
		got, err := harness.Get(s.Admin + "/dgate/api/v1/" + path)
		s.must(err)
		s.checkEqual("the status of the revoked "+path, http.StatusNotFound, got.Status)
	}

	var consumer struct{ Suspended bool }
	s.getAdminData("/api/v1/consumer/revoked/debtor", &consumer)
	s.checkEqual("whether the consumer stays suspended", true, consumer.Suspended)

	var status struct{ ClientCRLs []struct{ Revoked int } }
	s.getAdminData("/api/v1/domain/revoked/devices/status", &status)
	s.checkEqual("the domain's revocation lists", []struct{ Revoked int }{{1}}, status.ClientCRLs)
}

// seedDocuments applies seeded.yaml, and replaces two of its documents.
func (s *stored) seedDocuments(cli string) {
	s.run(cli, "apply", "-f", s.formatInput("seeded.yaml"))
	s.must(harness.Put(s.Admin+"/dgate/api/v1/document/default/people/written", `{"name": "By a program"}`))
	s.run(cli, "document", "create", "corrected", "collection=people", `data:={"name": "By hand"}`)
}

// checkBaselines checks that an edited entry of seeded.yaml replaces its document, unless a program has written that.
func (s *stored) checkBaselines() {
	text, err := os.ReadFile(s.formatInput("seeded.yaml"))
	s.must(err)
	applyEdited := func(name string) (output string) {
		path := filepath.Join(s.Dir, "seeded.yaml")
		edited := harness.Replace(string(text), "name: "+name, "name: Edited")
		s.must(os.WriteFile(path, []byte(edited), 0o600))

		out, _ := s.Command(s.t.Context(), "dgate-cli", "apply", "-f", path).CombinedOutput()
		return string(out)
	}
	checkName := func(id, want, output string) {
		var document struct{ Data struct{ Name string } }
		s.getAdminData("/api/v1/document/default/people/"+id, &document)
		if got := document.Data.Name; got != want {
			s.t.Errorf("the document %s has the name %q, want %q; apply printed:\n%s", id, got, want, output)
		}
	}

	// Without a baseline, the document would stay too, but apply would not know that the entry has changed.
	output := applyEdited("Written")
	s.checkContains(output, "overwritten-edit")
	checkName("written", "By a program", output)

	output = applyEdited("Untouched")
	checkName("untouched", "Edited", output)
	checkName("written", "By a program", output)
}
