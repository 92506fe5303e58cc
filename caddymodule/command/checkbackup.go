package command

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/offline"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/divide"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// sniffSize is the number of bytes needed to recognize a plain or encrypted backup.
const sniffSize = 32

// isBackup reports whether a file begins like a backup. It consumes no input.
func isBackup(name string, stdin *bufio.Reader) (bool, error) {
	in := stdin
	if name != manifest.Stdin {
		if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() {
			return false, nil // name is a pattern, a directory or a pipe
		}
		f, err := os.Open(name)
		if err != nil {
			return false, nil // the manifest reader will report the error
		}
		defer f.Close()
		in = bufio.NewReader(f)
	}

	start, _ := in.Peek(sniffSize) // a shorter file is fine
	if bytes.HasPrefix(start, []byte("age-encryption.org/")) || bytes.HasPrefix(start, []byte("-----BEGIN AGE ")) {
		return false, fmt.Errorf("%s is encrypted; use: age -d -i <identity> <file> | caddy dgate check -f -", name)
	}
	return state.IsBackup(start), nil
}

// checkBackup reports what this version rejects or warns about in the resources of a backup.
func checkBackup(cmd *cobra.Command, name string, env []string, options lint.Options) error {
	in := cmd.InOrStdin()
	if name != manifest.Stdin {
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		defer f.Close()
		in = f
	}

	objs, writerLevel, err := readBackup(in)
	if err != nil {
		// An unreadable backup is reported as one error, with 0 resources.
		return printReport(cmd, []finding{{Level: "error", File: name, Message: err.Error()}}, 0, options)
	}

	findings, err := validateBackupResources(cmd.Context(), objs, env)
	if err != nil {
		message := "the remaining resources were not checked: " + err.Error()
		findings = append(findings, finding{Level: "error", Message: message})
	}
	if writerLevel < upgradeLevel {
		findings = append(findingsOf(nil, upgradeFindings(objs), nil), findings...)
	}
	return printReport(cmd, findings, len(objs), options)
}

// readBackup returns the resources of a backup in dependency order, without documents and secret values, and the
// feature level of the release that has written it.
func readBackup(in io.Reader) (objs []resource.Object, writerLevel int, _ error) {
	byKind := map[string][]resource.Object{}
	isResourceKind := func(kind string) bool { return !state.IsInternalKind(kind) }
	header, err := state.ScanBackup(in, isResourceKind, func(rec state.Record) error {
		obj, err := rec.Object()
		if err != nil {
			return fmt.Errorf("%s: %w", rec.Key, err)
		}

		kind := resource.MustKind(rec.Key.Kind)
		if kind.Scope == resource.InCollection {
			return nil // a document
		}
		for _, field := range resource.SecretFields(obj) {
			if *field.Value != "" {
				*field.Value = resource.Redacted
			}
		}
		byKind[kind.Name] = append(byKind[kind.Name], obj)
		return nil
	})
	if err != nil {
		return nil, 0, err
	}
	if header.WriterLevel > state.FeatureLevel {
		return nil, 0, errors.New("it was written by a newer release; check it with that release or a later one")
	}

	for _, kind := range resource.AllKinds {
		objs = append(objs, byKind[kind.Name]...)
	}
	return objs, header.WriterLevel, nil
}

// validateBackupResources validates the resources of a backup in batches. Later batches may refer to earlier ones, so a
// batch is stored even if it has errors. An upgraded node would keep those resources too.
func validateBackupResources(
	ctx context.Context,
	objs []resource.Object,
	env []string,
) (findings []finding, err error) {
	findings = []finding{} // -o json prints [] for none

	batches, err := divide.SplitObjects(objs)
	if err != nil {
		return nil, err
	}

	// Allow all directives, since the original server accepted these resources.
	options := offline.Options{Directives: []string{"*"}}
	options.Settings.Gateway.Env = env
	gw, err := offline.New(ctx, options)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, gw.Close()) }()

	for batchIndex, batch := range batches {
		ops := make([]state.Op, len(batch))
		for i, obj := range batch {
			if ops[i], err = state.Put(obj, state.Condition{}); err != nil {
				return findings, err
			}
		}

		findings = append(findings, validateBatch(ctx, gw.Writer(), batch)...)

		// Store the batch, so that the later ones can refer to its resources.
		if batchIndex < len(batches)-1 {
			if _, err := gw.Writer().Store.Propose(ctx, ops...); err != nil { // bypasses validation
				return findings, err
			}
		}
	}
	return findings, nil
}

// validateBatch returns the errors and warnings that storing batch would produce. They have no position in a file.
func validateBatch(ctx context.Context, w *change.Writer, batch []resource.Object) []finding {
	changes := make([]change.Change, len(batch))
	listed := make(manifest.Resources, len(batch))
	for i, obj := range batch {
		changes[i] = change.Change{Object: obj, Kept: true} // Kept accepts redacted secrets
		// Without a distinct Place for each resource, identical errors in different resources would be merged.
		listed[i] = manifest.Resource{Object: obj, Place: obj.Key().String()}
	}

	plan, err := w.Plan(ctx, changes...)
	if err != nil {
		err = listed.AddPlacesTo(err)
	}

	// findingsOf takes an error's Place for a file name. Here it is the resource's key, so move it into the message.
	findings := findingsOf(nil, plan.Warnings, err)
	for i := range findings {
		f := &findings[i]
		if f.File != "" && !strings.HasPrefix(f.Message, f.File) {
			f.Message = f.File + ": " + f.Message
		}
		f.File = ""
		f.Line = 0
	}
	return findings
}
