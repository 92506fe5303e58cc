package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
)

// printMembers prints a list of nodes, as a table with what people look for.
func (s *session) printMembers(data json.RawMessage) error {
	if s.flags.output != formatTable {
		return s.print(nil, data)
	}
	var members []adminapi.Member
	if err := json.Unmarshal(data, &members); err != nil {
		return fmt.Errorf("print response: %w", err)
	}
	return writeClusterMembers(s.stdout, members)
}

func writeClusterMembers(out io.Writer, members []adminapi.Member) error {
	table := tabbed(func(w *tabwriter.Writer) {
		fmt.Fprintln(w, "NAME\tID\tADDRESS\tROLE\tSTATE\tAPPLIED\tLAG\tVERSION\tPROBLEM")
		for _, m := range members {
			applied, lag := "", "" // of one that did not answer nothing is known
			if m.Reachable {
				applied, lag = strconv.FormatUint(m.Applied, 10), strconv.FormatUint(m.Lag, 10)
			}
			fmt.Fprintf(
				w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", oneLine(m.Name), oneLine(m.ID), oneLine(m.Address),
				oneLine(m.Role), memberState(m), applied, lag, oneLine(m.Version), shorten(oneLine(memberProblem(m))),
			)
		}
	})
	_, err := out.Write(trimLines(table))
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
	if m.Self {
		words = append(words, "(asked)")
	}
	return strings.Join(words, " ")
}

func memberProblem(m adminapi.Member) string {
	if m.Problem == "" && m.Storage != "" && m.Storage != "ok" {
		return m.Storage
	}
	if m.Problem == "" && m.Exiting {
		return "shutting down"
	}
	return m.Problem
}

// printStatus prints the status of a node: as a table, its own state, the members, and then what to
// do next.
func (s *session) printStatus(data json.RawMessage) error {
	if s.flags.output != formatTable {
		return s.print(nil, data)
	}
	var status struct {
		Members    []adminapi.Member `json:"members"`
		Candidates []string          `json:"candidates"`
		Events     []string          `json:"events"`
		Failing    []string          `json:"failing"`
		Next       []string          `json:"next"`
	}
	members, err := membersOf(data)
	if err == nil {
		err = json.Unmarshal(data, &status)
	}
	if err != nil {
		return fmt.Errorf("print response: %w", err)
	}
	own := slices.DeleteFunc(members, func(m member) bool {
		// next includes the faults
		return slices.Contains([]string{"members", "candidates", "events", "failing", "next", "selfCheck"}, m.name)
	})
	if err := s.print(nil, objectOf(own)); err != nil {
		return err
	}
	fmt.Fprintln(s.stdout)
	if err := writeClusterMembers(s.stdout, status.Members); err != nil {
		return err
	}
	s.printList("Candidates", status.Candidates)
	s.printList("Last events", status.Events)
	s.printList("Failing", status.Failing)
	s.printList("Next", status.Next)
	return nil
}

// printList prints lines under a title, unless there are none.
func (s *session) printList(title string, lines []string) {
	if len(lines) > 0 {
		fmt.Fprintf(s.stdout, "\n%s:\n", title)
	}
	for _, text := range lines {
		fmt.Fprintln(s.stdout, "  -", oneLine(text))
	}
}
