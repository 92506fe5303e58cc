package history

import (
	"context"
	"io"
	"slices"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/change/revocation"
	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// maxNamesInWarning is how many resources one warning names.
const maxNamesInWarning = 20

// joinFirstNames joins the names for a warning.
func joinFirstNames(names []string) string {
	return text.JoinFirst(names, maxNamesInWarning)
}

// RestoreOptions say how a backup is restored.
type RestoreOptions struct {
	// Credentials is [Restore] if the backup may bring back what was revoked.
	Credentials Credentials
	// Revocations finds the revocations of the store.
	Revocations revocation.Keeper
	// SealerOfBackup is [keyring.Keyring.SealerOfBackup].
	SealerOfBackup func(sealID string, dataKeys []state.Record) *keyring.BackupSealer
}

// RestorePlan is the result of comparing a backup with the store.
type RestorePlan struct {
	// Warnings say what stays revoked, and warn if the restore would:
	//
	//   - bring back a key, token or secret that has been deleted, replaced or restricted since
	//   - delete everything, because the backup is empty
	//   - lose the usage counts, because the backup has none
	Warnings lint.Findings

	revocations *revocation.Restore
	sealer      *keyring.BackupSealer

	instanceRemovals []state.Op
}

// PlanRestore reads a backup, and compares it with the store.
func PlanRestore(backup io.Reader, options RestoreOptions) (*RestorePlan, error) {
	if err := options.Credentials.Check(); err != nil {
		return nil, err
	}

	summary := new(backupSummary)
	header, err := state.ScanBackup(backup, summary.visitKind, summary.visitRecord)
	if err != nil {
		return nil, &resource.Error{Code: resource.ValidationFailed, Message: err.Error(), Err: err}
	}

	plan := &RestorePlan{sealer: options.SealerOfBackup(header.SealID, summary.dataKeys)}
	contents := revocation.Backup{Header: header, Records: summary.forRevocations, Sealer: plan.sealer}
	if plan.revocations, err = options.Revocations.PlanRestore(contents, options.Credentials == Restore); err != nil {
		return nil, err
	}

	// The seal ID identifies a cluster's encryption, and survives a restore. So it also matches the cluster that this
	// one was restored or recovered from.
	db := options.Revocations.DB
	isOwnBackup := header.SealID == db.SealID()
	plan.instanceRemovals = instanceRemovals(summary.instanceLists, isOwnBackup)
	plan.Warnings = slices.Concat(
		summary.warnings(header),
		keptWarnings(plan.revocations.Kept),
		revivalWarnings(plan.revocations.Revived, isOwnBackup),
	)
	return plan, nil
}

// Patch returns the operations with which the backup undoes no revocation, and brings back no removed instance; see
// [state.PatchBackup].
func (p *RestorePlan) Patch(ctx context.Context) ([]state.Op, error) {
	ops, err := p.revocations.Patch(ctx)
	return slices.Concat(ops, p.sealer.AddedKeys(), p.instanceRemovals), err
}

// backupSummary collects what [PlanRestore] needs from a scan of a backup.
type backupSummary struct {
	forRevocations []state.Record
	dataKeys       []state.Record
	instanceLists  []resource.Key
	hasResources   bool // other than namespaces, with one of which every cluster starts
	countsUsage    bool // whether a step can add to the usage report
}

// visitKind notes that the backup has records of a kind, and reports whether visitRecord needs them.
func (s *backupSummary) visitKind(kind string) bool {
	if _, isResource := resource.KindByName(kind); isResource && kind != "namespace" {
		s.hasResources = true
	}
	return revocation.ConcernsRestore(kind) ||
		slices.Contains([]string{"service", "route", state.Instances, state.DataKey}, kind)
}

// visitRecord adds a record of the backup to the summary.
func (s *backupSummary) visitRecord(rec state.Record) error {
	switch {
	case revocation.ConcernsRestore(rec.Key.Kind):
		s.forRevocations = append(s.forRevocations, rec)
	case rec.Key.Kind == state.DataKey:
		s.dataKeys = append(s.dataKeys, rec)
	case rec.Key.Kind == state.Instances:
		s.instanceLists = append(s.instanceLists, rec.Key)
	}
	s.countsUsage = s.countsUsage || slices.ContainsFunc(gjson.GetBytes(rec.Data, "use").Array(), addsUsage)
	return nil
}

// warnings returns those that do not depend on the store.
func (s *backupSummary) warnings(header state.SnapshotHeader) (warnings lint.Findings) {
	if !s.hasResources {
		warnings.Add(
			lint.EmptyBackup,
			"",
			"the backup has no resources other than namespaces, so the restore deletes all routes, services and other data",
		)
	}
	if s.countsUsage && !header.HasUsage {
		warnings.Add(lint.BackupWithoutUsage, "",
			"the backup has no usage, so quotas and the usage report have only what these nodes have counted")
	}
	return warnings
}

// keptWarnings names the resources that keep a revocation, in one line.
func keptWarnings(kept []resource.Key) lint.Findings {
	if len(kept) == 0 {
		return nil
	}
	return lint.Findings{lint.CredentialNotReverted.New(
		"what was revoked since the backup stays revoked, unless you use --credentials restore: %s",
		revocation.JoinNames(kept),
	)}
}

// revivalWarnings returns a warning for each revived credential. For the backup of another cluster, it returns at most
// one warning, which lists the keys and tokens.
func revivalWarnings(revived []resource.Key, isOwnBackup bool) (warnings lint.Findings) {
	var foreignCredentials []string
	for _, key := range revived {
		switch {
		case isOwnBackup:
			warnings = append(warnings, lint.RevivedCredential.At(
				key, "", "the restore revives %s, which was deleted, replaced or restricted after the backup", key,
			))
		case key.Kind != "secret":
			foreignCredentials = append(foreignCredentials, key.String())
		}
	}

	if len(foreignCredentials) > 0 {
		warnings.Add(
			lint.RevivedCredential,
			"",
			"the backup is of another cluster, so it is unknown which of its keys and tokens were revoked after it; the restore makes these valid: %s",
			joinFirstNames(foreignCredentials),
		)
	}
	return warnings
}

// addsUsage reports whether a stored step can add to the usage report.
func addsUsage(step gjson.Result) bool {
	return step.Get("llm").Exists() || ratelimit.IsCalendarPeriod(step.Get("rate-limit.window").Str)
}
