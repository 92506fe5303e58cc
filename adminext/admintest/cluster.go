package admintest

import (
	"context"
	"fmt"
	"io"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Cluster is a fake that records its calls. Set its fields before first use, and read them only while no call is
// running.
type Cluster struct {
	// List is returned by Members.
	List []adminext.Member
	// Calls records each call, such as "remove n2 force=false".
	Calls []string
	// Err is returned by the methods that record their calls.
	Err error
	// Data is written by Backup and set by Restore.
	Data string
	// TokenText is the join token.
	TokenText string
	// BreakOff makes Backup write Data before it returns Err, to simulate a failure midway.
	BreakOff bool
}

// record appends a call to c.Calls, and returns c.Err.
func (c *Cluster) record(format string, args ...any) error {
	c.Calls = append(c.Calls, fmt.Sprintf(format, args...))
	return c.Err
}

// Members implements [adminext.Cluster].
func (c *Cluster) Members(context.Context) ([]adminext.Member, error) { return c.List, nil }

// Join implements [adminext.Cluster].
func (c *Cluster) Join(_ context.Context, addresses []string) error {
	return c.record("join %v", addresses)
}

// Remove implements [adminext.Cluster].
func (c *Cluster) Remove(_ context.Context, id string, force bool) error {
	return c.record("remove %s force=%t", id, force)
}

// Leave implements [adminext.Cluster].
func (c *Cluster) Leave(context.Context) error { return c.record("leave") }

// Transfer implements [adminext.Cluster].
func (c *Cluster) Transfer(_ context.Context, to string) error { return c.record("transfer to %q", to) }

// Recover implements [adminext.Cluster].
func (c *Cluster) Recover(_ context.Context, last uint64) error { return c.record("recover %d", last) }

// Backup implements [adminext.Cluster].
func (c *Cluster) Backup(_ context.Context, w io.Writer) error {
	if err := c.record("backup"); err != nil && !c.BreakOff {
		return err
	}

	if _, err := io.WriteString(w, c.Data); err != nil {
		return err
	}
	return c.Err
}

// Restore implements [adminext.Cluster].
func (c *Cluster) Restore(_ context.Context, r io.Reader) error {
	data, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	c.Data = string(data)
	return c.record("restore")
}

// CheckSecrets implements [adminext.Cluster]: every secret can be decrypted.
func (c *Cluster) CheckSecrets(io.Reader) error { return nil }

// SealerOfBackup implements [adminext.Cluster]: it has no keys.
func (c *Cluster) SealerOfBackup(sealID string, dataKeys []state.Record) *keyring.BackupSealer {
	return keyring.New(nil, keyring.Source{}).SealerOfBackup(sealID, dataKeys)
}

// DropUnreadable implements [adminext.Cluster]: it drops nothing.
func (c *Cluster) DropUnreadable(w io.Writer, backup io.Reader) (dropped []string, err error) {
	_, err = io.Copy(w, backup)
	return nil, err
}

// Token implements [adminext.Cluster].
func (c *Cluster) Token(context.Context) (string, error) { return c.TokenText, c.record("token") }

var _ adminext.Cluster = (*Cluster)(nil)
