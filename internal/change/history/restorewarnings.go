package history

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/auth/clientcert"
	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// maxNamesInWarning is how many resources one warning names.
const maxNamesInWarning = 20

// joinFirstNames joins the names for a warning.
func joinFirstNames(names []string) string {
	return text.JoinFirst(names, maxNamesInWarning)
}

// revival is a key, token or secret that a restore would bring back.
type revival struct {
	key    resource.Key
	reason string // what has happened to it since the backup, such as "deleted"
}

// backupSummary collects what [RestoreWarnings] needs from a scan of a backup.
type backupSummary struct {
	db *state.DB // the store that the backup is compared with

	revivals      []revival
	lostCRLs      lint.Findings
	instanceLists map[resource.Key][]byte
	isSuspended   map[resource.Key]bool // has every consumer
	hasResources  bool                  // other than namespaces, with one of which every cluster starts
	countsUsage   bool                  // whether a step can add to the usage report
}

// visitKind notes that the backup has records of a kind, and reports whether visitRecord needs them.
func (s *backupSummary) visitKind(kind string) bool {
	if _, isResource := resource.KindByName(kind); isResource && kind != "namespace" {
		s.hasResources = true
	}
	return isCredential(resource.Key{Kind: kind}) ||
		slices.Contains([]string{"namespace", "service", "route", "consumer", "domain", state.Instances}, kind)
}

// visitRecord adds a record of the backup to the summary.
func (s *backupSummary) visitRecord(rec state.Record) error {
	if isCredential(rec.Key) {
		reason, err := revocationReason(s.db, rec)
		if reason != "" {
			s.revivals = append(s.revivals, revival{key: rec.Key, reason: reason})
		}
		return err
	}

	switch rec.Key.Kind {
	case "domain":
		return s.noteLostCRLs(rec)
	case state.Instances:
		s.instanceLists[rec.Key] = bytes.Clone(rec.Data)
	case "consumer":
		s.isSuspended[rec.Key] = gjson.GetBytes(rec.Data, "suspended").Bool()
	}
	s.countsUsage = s.countsUsage || slices.ContainsFunc(gjson.GetBytes(rec.Data, "use").Array(), addsUsage)
	return nil
}

// noteLostCRLs warns if a domain of the backup lacks revocations that the stored domain has.
func (s *backupSummary) noteLostCRLs(rec state.Record) error {
	stored, _, err := state.Load[*resource.Domain](s.db, rec.Key)
	if err != nil || stored == nil || stored.ClientCRL == "" {
		return err
	}

	obj, err := rec.Object()
	restored, ok := obj.(*resource.Domain)
	if !ok {
		return err
	}

	for _, issuer := range clientcert.NewVerifier(restored).LostCRLs(clientcert.NewVerifier(stored)) {
		s.lostCRLs = append(s.lostCRLs, lint.RevocationUndone.At(
			rec.Key, "clientCRL",
			"the restore lets %s admit certificates that %s has revoked since the backup: store its current list again",
			rec.Key, issuer,
		))
	}
	return nil
}

// RestoreWarnings compares a backup with the store, and warns about what a restore would do:
//
//   - bring back a key, token or secret that has been deleted, replaced or restricted since
//   - delete everything, because the backup is empty
//   - lose the usage counts, because the backup has none
//   - end the suspension of a consumer
//   - admit client certificates that have been revoked since
//   - change the lists of instances of services. keepInstances says whether the restore would keep the current lists.
func RestoreWarnings(db *state.DB, backup io.Reader, keepInstances bool) (warnings lint.Findings, err error) {
	summary := &backupSummary{db: db, instanceLists: map[resource.Key][]byte{}, isSuspended: map[resource.Key]bool{}}
	header, err := state.ScanBackup(backup, summary.visitKind, summary.visitRecord)
	if err != nil {
		return nil, &resource.Error{Code: resource.ValidationFailed, Message: err.Error(), Err: err}
	}

	if !summary.hasResources {
		warnings.Add(
			lint.EmptyBackup,
			"",
			"the backup has no resources other than namespaces, so the restore deletes all routes, services and other data",
		)
	}
	if summary.countsUsage && !header.HasUsage {
		warnings.Add(lint.BackupWithoutUsage, "",
			"the backup has no usage, so quotas and the usage report have only what these nodes have counted")
	}

	// The seal ID identifies a cluster's encryption, and survives a restore. So it also matches the cluster that this
	// one was restored or recovered from.
	isOwnBackup := header.SealID == db.SealID()
	revived := revivalWarnings(summary.revivals, isOwnBackup)

	lifted, err := liftedSuspensions(db, summary.isSuspended)
	if err != nil {
		return nil, err
	}
	instances, err := instanceWarnings(db, summary.instanceLists, keepInstances)
	return slices.Concat(warnings, revived, lifted, summary.lostCRLs, instances), err
}

// revivalWarnings returns a warning for each revival. For the backup of another cluster, it returns at most one
// warning, which lists the keys and tokens.
func revivalWarnings(revivals []revival, isOwnBackup bool) (warnings lint.Findings) {
	var foreignCredentials []string
	for _, r := range revivals {
		switch {
		case isOwnBackup:
			warnings = append(warnings, lint.RevivedCredential.At(
				r.key, "", "the restore revives %s, which was %s after the backup", r.key, r.reason,
			))
		case r.key.Kind != "secret": // a secret always looks replaced in another cluster
			foreignCredentials = append(foreignCredentials, r.key.String())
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

// liftedSuspensions names the consumers that are suspended now, but would not be after a restore. inBackup has the
// backup's consumers, and whether each is suspended.
func liftedSuspensions(db *state.DB, inBackup map[resource.Key]bool) (warnings lint.Findings, _ error) {
	err := db.View(func(r *state.Reader) error {
		for rec, err := range r.List("consumer", "") {
			if err != nil {
				return err
			}

			staysSuspended, existsInBackup := inBackup[rec.Key]
			if staysSuspended || !gjson.GetBytes(rec.Data, "suspended").Bool() {
				continue
			}

			format := "the restore lifts the suspension of %s"
			if !existsInBackup {
				format = "the restore deletes %s with its suspension, so it can sign up again"
			}
			warnings = append(warnings, lint.LiftedSuspension.At(rec.Key, "suspended", format, rec.Key))
		}
		return nil
	})
	return warnings, err
}

// addsUsage reports whether a stored step can add to the usage report.
func addsUsage(step gjson.Result) bool {
	return step.Get("llm").Exists() || ratelimit.IsCalendarPeriod(step.Get("rate-limit.window").Str)
}

// grant is what a key or token allows.
type grant struct {
	hash, rights string
	expires      time.Time
}

// grantOf returns the grant of a key or token. It returns false for other objects, such as a secret.
func grantOf(obj resource.Object) (grant, bool) {
	switch o := obj.(type) {
	case *resource.APIKey:
		return grant{hash: o.Hash, rights: o.Consumer, expires: o.ExpiresAt.Time}, true
	case *resource.Token:
		rights := fmt.Sprint(o.Role, slices.Sorted(slices.Values(o.Namespaces)))
		return grant{hash: o.Hash, rights: rights, expires: o.ExpiresAt.Time}, true
	}
	return grant{}, false
}

// revocationReason describes how the credential rec of a backup has been revoked or restricted since. It returns "" if
// restoring it would allow nothing new.
func revocationReason(db *state.DB, rec state.Record) (string, error) {
	storedObj, storedRec, err := state.Load[resource.Object](db, rec.Key)
	if err != nil || bytes.Equal(storedRec.Data, rec.Data) {
		return "", err
	}
	backupObj, err := rec.Object()
	if err != nil {
		return "", err
	}

	inBackup, isKeyOrToken := grantOf(backupObj)
	current, _ := grantOf(storedObj)
	switch {
	case !inBackup.expires.IsZero() && inBackup.expires.Before(time.Now()):
		return "", nil // it has expired, so restoring it allows nothing
	case storedObj == nil:
		return "deleted", nil
	case inBackup.hash != current.hash: // a key or token is compared by its hash
		return "replaced", nil
	case !isKeyOrToken && *resource.SecretFields(backupObj)[0].Value != *resource.SecretFields(storedObj)[0].Value:
		// A secret is compared by the ciphertext of its only secret field.
		return "replaced", nil
	case !current.expires.IsZero() && (inBackup.expires.IsZero() || current.expires.Before(inBackup.expires)):
		return "given an earlier expiry", nil
	case inBackup.rights != current.rights:
		return "given other rights", nil
	}
	return "", nil
}
