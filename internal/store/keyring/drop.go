package keyring

import (
	"io"
	"path"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// DropUnreadable copies a backup to w without the values that this node cannot decrypt, and describes each thing that
// it has left out. The result is an ordinary backup.
//
// The data keys stay, because the history refers to them by name. Once no value uses them, they block nothing.
func (k *Keyring) DropUnreadable(w io.Writer, backup io.Reader) (dropped []string, err error) {
	keks, err := k.source.listKEKs(existingKeysOnly)
	if err != nil {
		return nil, err
	}

	d := &dropper{keyring: k, keks: keks, isUnreadable: map[string]bool{}}
	if err := state.EditBackup(w, backup, d.edit); err != nil {
		return nil, err
	}
	return d.dropped, nil
}

// dropper is one run of [Keyring.DropUnreadable].
type dropper struct {
	keyring *Keyring
	keks    []*KEK

	isUnreadable map[string]bool // by the name of a data key; that kind sorts before those with encrypted values
	dropped      []string
}

// edit is a [state.BackupEdit].
func (d *dropper) edit(header state.SnapshotHeader, records []state.Record) ([]state.Record, error) {
	first := records[0]
	if first.Key.Kind == state.DataKey {
		_, err := d.keyring.decryptBackupKey(first.Data, d.keks, header.SealID, first.Key.Name)
		d.isUnreadable[first.Key.Name] = err != nil
	}
	if first.Key.Kind == state.Revocation {
		return d.dropIfUnreadable(first), nil
	}
	if !mayBeSealed(first.Key.Kind) {
		return records, nil
	}

	unreadable, err := d.findUnreadable(records)
	if err != nil || len(unreadable) == 0 {
		return records, err
	}

	switch first.Key.Kind {
	case state.File:
		return d.dropFiles(records, unreadable), nil
	case "domain":
		withoutCertificate, err := d.dropCertificate(first)
		return []state.Record{withoutCertificate}, err
	default:
		d.dropped = append(d.dropped, first.Key.String())
		return nil, nil
	}
}

// dropIfUnreadable drops the record of revoked values if it cannot be decrypted. It would keep files from storing its
// resource with any value. Such a record blocks nothing else, so it does not count as a user of its data key.
func (d *dropper) dropIfUnreadable(revocation state.Record) (kept []state.Record) {
	digests, isSealed := parseSealed(gjson.GetBytes(revocation.Data, "digests").Str)
	if isSealed && d.isUnreadable[digests.dataKey] {
		d.dropped = append(d.dropped, revocation.Key.String())
		return nil
	}
	return []state.Record{revocation}
}

// findUnreadable returns the names of the records that have a value which cannot be decrypted.
func (d *dropper) findUnreadable(records []state.Record) (names []string, _ error) {
	for _, rec := range records {
		dataKeys, err := dataKeysOf(rec)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(dataKeys, func(name string) bool { return d.isUnreadable[name] }) {
			names = append(names, rec.Key.Name)
		}
	}
	return names, nil
}

// dropFiles returns the files of a directory of the certificate storage without the unreadable ones, and without those
// that depend on them. Caddy creates a CA again only if its certificate is missing too.
func (d *dropper) dropFiles(files []state.Record, unreadable []string) (kept []state.Record) {
	isLost := map[string]bool{} // by name without extension: a certificate and its metadata are named like their key
	isRootLost := false         // all files of a CA depend on its root
	for _, name := range unreadable {
		isLost[withoutExtension(name)] = true
		if strings.HasPrefix(name, "pki/") && path.Base(name) == "root.key" {
			isRootLost = true
		}
	}

	for _, file := range files {
		if isRootLost || isLost[withoutExtension(file.Key.Name)] {
			d.dropped = append(d.dropped, file.Key.String())
		} else {
			kept = append(kept, file)
		}
	}
	return kept
}

func withoutExtension(name string) string { return strings.TrimSuffix(name, path.Ext(name)) }

// dropCertificate returns a domain without its own certificate. The domain stays, because it decides which namespace
// gets the requests for its hosts, and which clients they admit.
func (d *dropper) dropCertificate(rec state.Record) (state.Record, error) {
	obj, err := rec.Object()
	if err != nil {
		return rec, err
	}

	domain := obj.(*resource.Domain)
	domain.Cert = ""
	domain.PrivateKey = ""
	domain.DefaultCert = false

	d.dropped = append(d.dropped, "cert and key of "+rec.Key.String())
	rec.Data, err = resource.Encode(domain)
	return rec, err
}
