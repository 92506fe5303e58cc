package adminext

import (
	"io"
	"net/http"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// restoreDroppingUnreadable is like [clusterRestore], but leaves out what this node cannot decrypt, and responds with a
// list of that.
func restoreDroppingUnreadable(c *call) (*reply, error) {
	dryRun, err := c.boolParam("dryRun")
	if err != nil {
		return nil, err
	}

	process := c.restoreWarnings
	if !dryRun {
		c.logOperation("restoring a backup")
		process = c.checkAndRestore
	}

	var result adminapi.Dropped
	var warnings lint.Findings
	err = c.readBackup(func(body io.Reader) (err error) {
		result.Dropped, err = c.withoutUnreadable(body, func(readable io.Reader) (err error) {
			warnings, err = process(readable)
			return err
		})
		return err
	})
	if err != nil {
		return nil, withConflictStatus(err)
	}

	if !dryRun {
		c.noteRestore(warnings)
		if len(result.Dropped) > 0 {
			c.log.Warn("the restore has dropped what this node cannot decrypt", zap.Strings("dropped", result.Dropped))
		}
	}
	return c.replyWithWarnings(http.StatusOK, result, warnings), nil
}

// withoutUnreadable calls read with a copy of backup that lacks what this node cannot decrypt, and describes what it
// lacks. If backup is damaged, the copy fails before its end.
func (c *call) withoutUnreadable(backup io.Reader, read func(io.Reader) error) (dropped []string, err error) {
	readable, readableWriter := io.Pipe()
	result := make(chan []string, 1)
	go func() {
		dropped, err := c.app.Operations().DropUnreadable(readableWriter, backup)
		if err != nil {
			err = &resource.Error{
				Code: resource.ValidationFailed, Message: "nothing was restored: " + err.Error(), Err: err,
			}
		}
		readableWriter.CloseWithError(err)
		result <- dropped
	}()

	err = read(readable)
	_ = readable.Close() // unblocks the goroutine if read has stopped early
	return <-result, err
}
