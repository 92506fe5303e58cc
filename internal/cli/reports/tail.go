package reports

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/event/tail"
)

// tailCommand returns the command that shows live requests.
func (s *commands) tailCommand() *cobra.Command {
	var filter tail.Filter
	var since string
	cmd := &cobra.Command{
		Use:     "tail",
		Short:   "Stream requests and module logs from all nodes",
		GroupID: session.GroupNode,
		Long: `Stream requests with their timings, and the console output of modules, from all nodes.
With -o json, each event is one line of JSON. Under heavy traffic, some events are dropped
and counted. With --since, the failed requests that the nodes have kept come first.`,
		Example:           "  " + s.ProgramName + " tail --route shop --errors\n  " + s.ProgramName + " tail --since 1h",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.WithClient(cmd, func(client *adminclient.Client) error {
				return s.runTail(cmd, client, filter, since)
			})
		},
	}

	cmd.Flags().StringVar(&filter.Route, "route", "", "only requests and module logs of the route with this `name`")
	cmd.Flags().BoolVar(&filter.Errors, "errors", false, "only 5xx responses and module errors")
	cmd.Flags().StringVar(
		&since, "since", "", "first show the failed requests since this time: a `duration` such as 1h, or RFC 3339",
	)
	return session.Confined(cmd)
}

// runTail prints the events that match filter until the stream ends or the user interrupts it. Unless since is empty,
// it begins with the requests that have failed since then.
func (s *commands) runTail(cmd *cobra.Command, client *adminclient.Client, filter tail.Filter, since string) error {
	query := url.Values{
		"errors":    {strconv.FormatBool(filter.Errors)},
		"route":     {filter.Route},
		"namespace": {s.Flags.Namespace},
	}
	if since != "" {
		query.Set("since", since)
	}

	printer := &tailPrinter{
		out:          s.Stdout,
		asJSON:       s.WantsMachineOutput(cmd),
		useNodeNames: s.StdoutIsTerminal,
		detailed:     since != "" || s.StdoutIsTerminal,
		warnMissing:  s.WarnOfMissingNodes,
	}
	if !printer.asJSON {
		printer.hints = s.Stderr
	}

	err := followTail(cmd.Context(), client, query, printer)
	if cmd.Context().Err() != nil {
		return nil // Ctrl+C is the normal way to stop
	}
	if printer.endReason != "" { // an orderly end is not an error
		fmt.Fprintln(s.Stderr, "the server ended the stream:", display.SafeLine(printer.endReason))
	}
	return err
}

// How often, and how far apart, tail tries to connect again after a reload.
const (
	tailReconnects     = 10
	tailReconnectPause = 200 * time.Millisecond
)

// followTail shows the stream of events, and opens a new one whenever a reload ends it. For a moment after a reload,
// Caddy's old listener can still accept a connection and then close it, so a reconnection that gets no response is
// repeated.
func followTail(ctx context.Context, client *adminclient.Client, query url.Values, printer *tailPrinter) error {
	retriesLeft := 0 // the first connection is not retried
	for {
		printer.reconnect = false
		_, err := client.Download(ctx, adminclient.Get(query, "tail"), printer)
		if printer.endReason != "" {
			return nil
		}

		query.Del("since") // a reconnection must not repeat the earlier failures
		if printer.reconnect {
			retriesLeft = tailReconnects - 1 // after the attempt that follows at once
			continue
		}

		_, noResponse := errors.AsType[*url.Error](err)
		if !noResponse || retriesLeft == 0 {
			return err
		}

		retriesLeft--
		select {
		case <-time.After(tailReconnectPause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// tailPrinter parses the server's stream, which has a JSON batch on each line, and prints a line for each event.
type tailPrinter struct {
	out         io.Writer
	hints       io.Writer // gets a hint once the server responds; may be nil
	asJSON      bool
	partialLine []byte // the received part of an incomplete line

	useNodeNames bool // lines have the name of a node instead of its ID
	detailed     bool // lines also name the client and the upstream that has failed
	warnMissing  func(nodes []string)
	reconnect    bool   // the server ends the stream because of a reload
	endReason    string // why the server ends the stream for good, or ""
}

// Write implements [io.Writer]. It prints the batch on each complete line, and keeps the rest for the next call.
func (p *tailPrinter) Write(data []byte) (int, error) {
	if p.hints != nil {
		fmt.Fprintln(p.hints, "waiting for requests; press Ctrl+C to stop")
		p.hints = nil
	}

	p.partialLine = append(p.partialLine, data...)
	for {
		line, rest, complete := bytes.Cut(p.partialLine, []byte("\n"))
		if !complete {
			return len(data), nil
		}
		p.partialLine = rest

		var batch struct {
			tail.Batch
			Reconnect bool `json:"reconnect"`
		}
		if err := json.Unmarshal(line, &batch); err != nil {
			return 0, fmt.Errorf("read event stream: %w", err)
		}
		if batch.Error != "" {
			p.endReason = batch.Error
			continue
		}

		p.reconnect = batch.Reconnect
		if err := p.printBatch(batch.Batch); err != nil {
			return 0, err
		}
	}
}

// printBatch prints the events of a batch in one write, as JSON or text, followed by the number that were dropped.
func (p *tailPrinter) printBatch(batch tail.Batch) error {
	p.warnMissing(batch.Missing) // the nodes whose events are absent

	var out bytes.Buffer
	if p.asJSON {
		if err := writeJSONEvents(&out, batch); err != nil {
			return err
		}
	} else {
		p.writeTextEvents(&out, batch)
	}

	_, err := p.out.Write(out.Bytes())
	return err
}

// writeJSONEvents writes a line of JSON for each event, and one for the number of dropped events, if any.
func writeJSONEvents(out *bytes.Buffer, batch tail.Batch) error {
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	for _, e := range batch.Events {
		if err := encoder.Encode(e); err != nil {
			return err
		}
	}

	if batch.Missed > 0 {
		return encoder.Encode(tail.Batch{Missed: batch.Missed})
	}
	return nil
}

// writeTextEvents is like [writeJSONEvents], but writes text for people.
func (p *tailPrinter) writeTextEvents(out *bytes.Buffer, batch tail.Batch) {
	for _, e := range batch.Events {
		if p.useNodeNames && e.NodeName != "" {
			e.Node = e.NodeName
		}
		fmt.Fprint(out, printableEvent(e))
		if p.detailed {
			fmt.Fprint(out, display.SafeLine(eventDetails(e)))
		}
		if e.ID != "" {
			fmt.Fprint(out, " · id ", display.SafeLine(e.ID))
		}
		fmt.Fprintln(out)
	}

	if batch.Missed > 0 {
		fmt.Fprintf(out, "… %d more\n", batch.Missed)
	}
}

// printableEvent formats an event for a terminal. Only a log message, which has no method, can span several lines, and
// its later lines are indented.
func printableEvent(e tail.Event) string {
	if e.Method != "" {
		return display.SafeLine(formatEvent(e))
	}

	e.Message = strings.ReplaceAll(strings.TrimRight(e.Message, "\r\n"), "\t", "    ")
	lines := strings.Split(formatEvent(e), "\n")
	for i, line := range lines {
		lines[i] = display.SafeLine(strings.TrimSuffix(line, "\r"))
	}
	return strings.Join(lines, "\n  ")
}

// formatEvent formats a request or a log message, without making it safe for a terminal.
func formatEvent(e tail.Event) string {
	parts := []string{e.Time.Local().Format("15:04:05.000"), e.Node}
	if e.Method == "" { // a log message
		return strings.Join(append(parts, e.Level, e.Module+":", e.Message), " ")
	}

	parts = append(parts, strconv.Itoa(e.Status), shortDuration(e.Took), e.Method, e.Host+e.Path)
	if e.Route != "" {
		parts = append(parts, "→ "+e.Route)
	}
	for _, step := range e.Steps {
		parts = append(parts, "· "+step.Name+" "+shortDuration(step.Took))
	}
	if e.WebSocket != nil {
		parts = append(parts, "· "+e.WebSocket.String())
	}
	if u := e.Usage; u != nil {
		parts = append(parts, fmt.Sprintf("· %s %d + %d tokens", u.Model, u.Input, u.Output))
		if u.Estimated {
			parts = append(parts, "(estimated)")
		}
	}
	if why := strings.Trim(e.Policy+": "+e.Reason, ": "); why != "" {
		parts = append(parts, "· "+why)
	}
	return strings.Join(parts, " ")
}

// eventDetails says whose request it was, and which upstream has failed.
func eventDetails(e tail.Event) (text string) {
	for _, detail := range []struct{ label, value string }{
		{"failed upstream", e.FailedUpstream},
		{"consumer", e.Consumer},
		{"user", e.User},
		{"client", e.Client},
		{"canary", e.Canary},
	} {
		if detail.value != "" {
			text += " · " + detail.label + " " + detail.value
		}
	}
	return text
}

// shortDuration formats a duration with about three significant digits.
func shortDuration(d time.Duration) string {
	unit := time.Nanosecond
	for d >= 1000*unit {
		unit *= 10
	}
	return d.Round(unit).String()
}
