package session

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
)

const namespaceFlag = "namespace"

// The keys of a command's annotations that say what it does with -n and -e. A command that has neither refuses both
// flags, so that a command such as restore never seems to be limited to one environment.
const (
	confinedAnnotation = "dgate-confined"
	valuesAnnotation   = "dgate-environment-values"
)

// Confined declares that cmd acts only on the namespace of [Flags.Namespace], and so takes -n and -e. It returns cmd.
func Confined(cmd *cobra.Command) *cobra.Command {
	annotate(cmd, confinedAnnotation)
	return cmd
}

func annotate(cmd *cobra.Command, key string) {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[key] = "true"
}

// takesFlag reports whether cmd takes the flag --namespace or --environment.
func takesFlag(cmd *cobra.Command, flag string) bool {
	// A group such as route only shows help, or reports a misspelled subcommand.
	isGroupOrHelp := cmd.HasSubCommands() || cmd.Name() == "help"
	if isGroupOrHelp || cmd.Annotations[confinedAnnotation] != "" {
		return true
	}
	return flag == environmentFlag && cmd.Annotations[valuesAnnotation] != ""
}

// SelectNamespace checks -n and -e before cmd runs, and sets [Flags.Namespace] to the name of the environment, if any.
func (s *Session) SelectNamespace(cmd *cobra.Command) error {
	if !takesFlag(cmd, namespaceFlag) {
		if takesFlag(cmd, environmentFlag) && !cmd.Flags().Changed(namespaceFlag) {
			return nil // the command reads only the values of the environment
		}
		return s.RefuseNamespace(cmd, cmd.CommandPath())
	}

	if !cmd.Flags().Changed(environmentFlag) {
		return nil
	}
	if cmd.Flags().Changed(namespaceFlag) {
		return errors.New("-e selects the namespace; omit -n")
	}

	s.Flags.Namespace = environmentName(cmd)
	_, err := findEnvironmentFile(s.Flags.Namespace)
	return err
}

// RefuseNamespace returns an error if -n or -e selects a namespace. subject is what they would not limit.
func (s *Session) RefuseNamespace(cmd *cobra.Command, subject string) error {
	var flag string
	switch {
	case cmd.Flags().Changed(namespaceFlag) && s.Flags.Namespace != AllNamespaces:
		flag = "-n"
	case cmd.Flags().Changed(environmentFlag):
		flag = "-e"
	default:
		return nil
	}

	return fmt.Errorf("input error: %s does not limit %s to a namespace; omit the flag", flag, subject)
}

// HideRefusedFlags makes the help of each command below root leave out -n and -e if the command refuses them.
func HideRefusedFlags(root *cobra.Command) {
	showHelp := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		for _, name := range []string{namespaceFlag, environmentFlag} {
			root.PersistentFlags().Lookup(name).Hidden = !takesFlag(cmd, name)
		}
		showHelp(cmd, args)
	})
}

// NamespaceToComplete returns the namespace of -n or -e for shell completion, which runs without
// [Session.SelectNamespace].
func (s *Session) NamespaceToComplete(cmd *cobra.Command) string {
	return cmp.Or(s.Flags.Namespace, environmentName(cmd))
}
