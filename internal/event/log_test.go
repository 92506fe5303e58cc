package event

import (
	"errors"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/zap"
)

var errDown = errors.New("down")

func wantSummaries(t *testing.T, events []Event, want ...string) {
	t.Helper()
	var got []string
	for _, e := range events {
		got = append(got, e.Summary())
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("summaries of the events (-want +got):\n%s", diff)
	}
}

func TestFloodsKeepOtherEvents(t *testing.T) {
	var l Log
	l.RecordResult(Subject{Task: "rare"}, errDown, nil)
	for range MaxEvents {
		l.RecordResult(Subject{Task: "noisy"}, errDown, nil)
		l.RecordResult(Subject{Task: "noisy"}, nil, nil)
	}

	if n := len(l.Events()); n != MaxEvents {
		t.Errorf("%d events", n)
	}
	wantSummaries(t, l.Events()[:1], "rare failing: down")
	for i := range MaxEvents {
		l.Add(time.Now(), Changed, Subject{Task: strconv.Itoa(i)}, "")
	}

	wantSummaries(t, l.Failing(), "rare failing: down") // although its event is gone
}

func TestRecordAttemptReportsFailureAndRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Log
		s := Subject{Task: "mirror", Name: "http://ada:secret@copy/a?key=secret"}
		const failing, recovered = "mirror http://copy/a failing: down", "mirror http://copy/a recovered"
		for range 100 {
			l.RecordAttempt(s, errDown)
			l.RecordAttempt(s, nil)
		}

		wantSummaries(t, l.Events(), failing, recovered, failing)
		time.Sleep(settleTime)
		l.RecordAttempt(s, nil)
		wantSummaries(t, l.Failing())
		l.RecordAttempt(s, errDown)
		wantSummaries(t, l.Failing(), failing)
		time.Sleep(failureLapse)
		wantSummaries(t, l.Failing())
	})
}

func TestWarningsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Log
		for i := range 100 {
			l.Warn(Subject{Task: "a"}, "b", strconv.Itoa(i/2))
		}
		time.Sleep(time.Minute)
		l.Warn(Subject{Task: "a"}, "b", "0")
		l.Warn(Subject{Task: "a"}, "b", "new")
		wantSummaries(t, l.Events(), "a: b: 0", "a: b: 1", "a: b: 2", "a: b: 3", "a: b: 4", "a: b: new")
	})
}

func TestWatch(t *testing.T) {
	var l Log
	logger := l.RecordingLogger(zap.NewNop())
	logger.Info("routine")
	logger.Warn("cannot save", zap.String("file", "f"), zap.Error(errDown))
	logger.With(TaskStateField("disk")).Error("full")
	logger.Error("still full", TaskStateField("disk"))
	wantSummaries(t, l.Failing(), "disk failing: still full")
	logger.Info("fine", TaskStateField("disk"))
	wantSummaries(t, l.Events(), "node: cannot save: file f, down", "disk failing: full", "disk recovered")
}
