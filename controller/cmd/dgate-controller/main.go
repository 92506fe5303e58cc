// Command dgate-controller configures DGate from the Gateway API objects and Ingresses of a Kubernetes cluster.
//
// It is a separate program in its own module, so that the gateway links no Kubernetes library, and the process that
// runs scripts holds no credential for the cluster.
package main

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/pflag"

	"github.com/dgate-io/caddy-dgate/controller/internal/render"
)

const usage = `Usage:
  dgate-controller run [flags]                  keep DGate in step with a Kubernetes cluster
  dgate-controller render [flags] DIR|FILE|-…   print the DGate resources for manifests
  dgate-controller COMMAND --help               list the flags of a command`

func main() {
	if err := dispatch(os.Args[1:]); err != nil && !errors.Is(err, pflag.ErrHelp) {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// dispatch runs the command that the first argument names.
func dispatch(args []string) error {
	if len(args) == 0 {
		return errors.New("a command is required\n" + usage)
	}

	flags := pflag.NewFlagSet("dgate-controller "+args[0], pflag.ContinueOnError)
	switch args[0] {
	case "run":
		return run(flags, args[1:])
	case "render":
		return renderManifests(flags, args[1:])
	case "help", "--help", "-h":
		fmt.Println(usage)
		return nil
	}
	return fmt.Errorf("unknown command %q\n%s", args[0], usage)
}

func renderManifests(flags *pflag.FlagSet, args []string) error {
	command := render.Command{Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}
	flags.StringVar(&command.Class, "class", "dgate", "name of the GatewayClass and the IngressClass")
	flags.StringVarP(&command.Namespace, "namespace", "n", "default", "namespace of the objects that name none")
	flags.BoolVar(&command.IngressNginx, "ingress-nginx", false, "give the class the mode ingress-nginx, and a Gateway")

	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() == 0 {
		return errors.New("name a directory or a file with manifests, or - for standard input")
	}
	return command.Run(flags.Args()...)
}
