package cluster

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
)

// printMembers prints a list of nodes. As a table, it has only the most useful columns.
func (s *commands) printMembers(data json.RawMessage) error {
	if s.Flags.Output != session.FormatTable {
		return s.Print(nil, data) // nil: the data is not a resource
	}

	var members []adminapi.Member
	if err := json.Unmarshal(data, &members); err != nil {
		return fmt.Errorf("print response: %w", err)
	}
	return writeClusterMembers(s.Stdout, members)
}

// writeClusterMembers writes a table with a line for each node. APPLIED is the last index that the node has applied.
func writeClusterMembers(out io.Writer, members []adminapi.Member) error {
	table := display.AlignColumns(func(w *tabwriter.Writer) {
		fmt.Fprintln(w, "NAME\tID\tADDRESS\tROLE\tSTATE\tAPPLIED\tLAG\tVERSION\tPROBLEM")
		for _, m := range members {
			applied, lag := "", "" // unknown for a node that did not respond
			if m.Reachable {
				applied = strconv.FormatUint(m.Applied, 10)
				lag = strconv.FormatUint(m.Lag, 10)
			}

			fmt.Fprintf(
				w,
				"%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
				display.SafeLine(m.Name),
				display.SafeLine(m.ID),
				display.SafeLine(m.Address),
				display.SafeLine(m.Role),
				memberState(m),
				applied,
				lag,
				display.SafeLine(m.Version),
				display.ShortenCell(display.SafeLine(memberProblem(m))),
			)
		}
	})
	_, err := out.Write(display.TrimTrailingSpaces(table))
	return err
}

// memberState describes a node in a word or two.
func memberState(m adminapi.Member) string {
	words := []string{"up"}
	switch {
	case !m.Reachable:
		words[0] = "down"
	case m.Leader:
		words[0] = "leader"
	}
	if m.Self { // the node that responded to this command
		words = append(words, "(asked)")
	}
	return strings.Join(words, " ")
}

// memberProblem returns a node's own report of a problem, or else a storage fault or its shutdown.
func memberProblem(m adminapi.Member) string {
	if m.Problem == "" && m.Storage != "" && m.Storage != "ok" {
		return m.Storage
	}
	if m.Problem == "" && m.Exiting {
		return "shutting down"
	}
	return m.Problem
}

// printStatus prints the status of a node. As a table, it has the node's own state, the members, the candidates
// (rehearsals and canaries), the last events, what is failing, and then what to do next.
func (s *commands) printStatus(data json.RawMessage) error {
	if s.Flags.Output != session.FormatTable {
		return s.Print(nil, data) // nil: the data is not a resource
	}

	var status struct {
		Members    []adminapi.Member `json:"members"`
		Candidates []string          `json:"candidates"`
		Events     []string          `json:"events"`
		Failing    []string          `json:"failing"`
		Next       []string          `json:"next"`
	}

	statusFields, err := display.ParseObject(data)
	if err == nil {
		err = json.Unmarshal(data, &status)
	}
	if err != nil {
		return fmt.Errorf("print response: %w", err)
	}

	nodeFields := slices.DeleteFunc(statusFields, func(field display.Member) bool {
		// These are printed separately below. selfCheck is left out, because the advice under "next" covers its faults.
		return slices.Contains([]string{"members", "candidates", "events", "failing", "next", "selfCheck"}, field.Name)
	})
	if s.StdoutIsTerminal { // scripts read the bare ID
		nameLeader(nodeFields, status.Members)
	}
	if err := s.Print(nil, display.ObjectOf(nodeFields)); err != nil {
		return err
	}

	fmt.Fprintln(s.Stdout)
	if err := writeClusterMembers(s.Stdout, status.Members); err != nil {
		return err
	}

	s.PrintList("Candidates", status.Candidates)
	s.PrintList("Last events", status.Events)
	s.PrintList("Failing", status.Failing)
	s.PrintList("Next", status.Next)
	return nil
}

// nameLeader adds the node's name to the ID in the field leader.
func nameLeader(fields []display.Member, nodes []adminapi.Member) {
	i := slices.IndexFunc(fields, func(field display.Member) bool { return field.Name == "leader" })
	if i < 0 {
		return
	}

	var id string
	_ = json.Unmarshal(fields[i].Value, &id) // any other value matches no node
	for _, node := range nodes {
		isNamed := node.Name != "" && node.Name != node.ID // the name defaults to the ID
		if node.ID == id && isNamed {
			fields[i].Value = display.JSONString(node.Name + " (" + id + ")")
		}
	}
}
