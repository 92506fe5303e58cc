package dgate

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
)

// BackupWasRestored reports whether a backup has been restored since the stored state was last read. A restore brings
// back old routes, so the repair cannot wait for the next audit. The method is cheap enough to call before every sync.
func (s *Syncer) BackupWasRestored(ctx context.Context) bool {
	if s.readIndex == "" {
		return false // the next sync reads the stored state anyway
	}

	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()

	// Only the index of the response matters: it shows whether anything has been written since the last poll.
	response, err := s.client.call(ctx, http.MethodGet, "api/v1/namespace", nil, nil)
	if err != nil || response.index == s.polledIndex {
		return false
	}

	readIndex, _ := strconv.ParseUint(s.readIndex, 10, 64)
	polledIndex, _ := strconv.ParseUint(s.polledIndex, 10, 64) // 0 before the first poll
	wasRestored, err := s.historyHasRestore(ctx, max(readIndex, polledIndex))

	// A restore is reported until the stored state has been read, because the first attempt may fail.
	if err == nil && !wasRestored {
		s.polledIndex = response.index
	}
	return wasRestored
}

// historyHasRestore reports whether one of the transactions after an index has restored a backup.
func (s *Syncer) historyHasRestore(ctx context.Context, after uint64) (bool, error) {
	// Few transactions are new as a rule, and listing large ones is slow. Beyond the last limit, the audit must do.
	for _, limit := range []int{2, 20, 500} {
		var newestFirst []struct {
			Index   uint64
			Changes []struct{} // only a restore has none
		}
		path := fmt.Sprint("history?limit=", limit)
		if _, err := s.client.call(ctx, http.MethodGet, path, nil, &newestFirst); err != nil {
			return false, err
		}

		for _, transaction := range newestFirst {
			if transaction.Index <= after {
				return false, nil
			}
			if len(transaction.Changes) == 0 {
				return true, nil
			}
		}
		if len(newestFirst) < limit {
			break
		}
	}
	return false, nil
}
