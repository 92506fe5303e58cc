package caddymodule

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/node"
	"github.com/dgate-io/caddy-dgate/handlers"
	"github.com/dgate-io/caddy-dgate/internal/lib/duration"
	"github.com/dgate-io/caddy-dgate/internal/store/backup"
)

// Backup schedules backups of this node's store.
type Backup struct {
	// Directory for the backups; it is created if necessary. Nodes may share one, and other files in it are
	// left alone. Placeholders such as `{env.BACKUP_DIR}` are allowed. Required.
	Dir string `json:"dir,omitempty"`

	// Time between two backups, at least one second. Default: `24h`.
	Interval caddy.Duration `json:"interval,omitempty"`

	// Number of this node's backups to keep. Default: 7.
	Keep int `json:"keep,omitempty"`
}

// The defaults of [Backup].
const (
	defaultBackupInterval = 24 * time.Hour
	defaultBackupKeep     = 7
)

// backupOptions validates the backup option and fills in its defaults. The error lists all problems.
func (a *App) backupOptions() (backup.Options, error) {
	b := a.Backup
	if b == nil {
		return backup.Options{}, nil
	}

	options := backup.Options{
		Interval: cmp.Or(time.Duration(b.Interval), defaultBackupInterval),
		Keep:     cmp.Or(b.Keep, defaultBackupKeep),
	}

	var dirErr error
	options.Dir, dirErr = resolveBackupDir(b.Dir)

	errs := []error{dirErr}
	if options.Interval < time.Second {
		errs = append(errs, fmt.Errorf("backup: interval must be at least 1s, not %v", options.Interval))
	}
	if options.Keep < 1 {
		errs = append(errs, fmt.Errorf("backup: keep must be at least 1, not %d", options.Keep))
	}
	if a.Storage == storageMemory {
		errs = append(errs, errors.New("backup needs persistent storage: remove one of the options backup and storage"))
	}
	return options, errors.Join(errs...)
}

// resolveBackupDir validates the configured directory, and returns it as an absolute path without placeholders.
func resolveBackupDir(dir string) (string, error) {
	if dir == "" {
		return "", errors.New("backup: dir is required")
	}
	if err := checkBackupDir(caddy.NewReplacer().ReplaceKnown(dir, "")); err != nil {
		return "", err
	}
	return node.Directory("backup", dir) // "backup" is the prefix of its errors
}

// checkBackupDir rejects URLs and words such as "off". They are valid directory names, but almost certainly mistakes.
func checkBackupDir(dir string) error {
	// Show only the scheme, because the URL may contain a password.
	if scheme, _, isURL := strings.Cut(dir, "://"); isURL {
		return fmt.Errorf(
			"backup takes a local directory, not a URL (%s://): mount the storage, or copy the files there", scheme,
		)
	}

	if slices.Contains([]string{"off", "false", "no", "none", "on", "true", "yes"}, strings.ToLower(dir)) {
		return fmt.Errorf(
			"backup takes a directory, not %q: remove the option to disable backups, or write ./%s for a directory of that name",
			dir,
			dir,
		)
	}
	return nil
}

// unmarshalBackup parses the directory and the block of the backup option.
func unmarshalBackup(d *caddyfile.Dispenser) (*Backup, error) {
	b := new(Backup)
	if !d.AllArgs(&b.Dir) || b.Dir == "" {
		return nil, d.Err("backup takes one directory, and an optional block with interval and keep")
	}
	if err := checkBackupDir(b.Dir); err != nil {
		return nil, d.WrapErr(err)
	}
	b.Dir = handlers.Beside(d, b.Dir) // relative to the Caddyfile

	var seenOptions handlers.Once
	for nesting := d.Nesting(); d.NextBlock(nesting); {
		option := d.Val()
		if option != "interval" && option != "keep" {
			return nil, d.Errf("unrecognized backup option %q; available: interval and keep", option)
		}
		if err := seenOptions.Check(d); err != nil { // rejects a repeated option
			return nil, err
		}

		value, ok := duration.JoinArgs(d.RemainingArgs()) // accepts "5 min" as well as "5m"
		if !ok {
			return nil, d.ArgErr()
		}

		switch option {
		case "keep":
			keep, err := strconv.Atoi(value)
			if err != nil || keep < 1 {
				return nil, d.Errf("backup: keep must be a number of files, at least 1, not %q", value)
			}
			b.Keep = keep
		case "interval":
			interval, err := duration.Parse(value)
			if err != nil || interval < time.Second {
				return nil, d.Errf("backup: interval must be a duration such as 6h or 1d, at least 1s, not %q", value)
			}
			b.Interval = caddy.Duration(interval)
		}
	}
	return b, nil
}

// backupStatus describes the last scheduled backup for the admin API. It returns nil if backups are not scheduled.
func (a *App) backupStatus() *adminext.BackupStatus {
	s := a.node.Backups.Status()
	if s.Dir == "" {
		return nil
	}

	status := &adminext.BackupStatus{Dir: s.Dir, File: s.Last.Path, Time: s.Last.Time}
	if s.Problem != nil {
		status.Error = s.Problem.Error()
	}
	return status
}
