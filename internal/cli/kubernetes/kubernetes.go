// Package kubernetes has varve kubernetes. It is hidden: only the Helm chart runs it.
package kubernetes

import (
	"errors"
	"fmt"
	"net"
	"os"

	"github.com/spf13/cobra"

	"varve/internal/cli/kube"
	"varve/internal/config/environ"
)

// Command returns varve kubernetes.
func Command() *cobra.Command {
	cmd := &cobra.Command{Use: "kubernetes", Short: "Run the steps of the Helm chart", Hidden: true}
	cmd.PersistentFlags().String("credentials", "", "directory with token and ca.crt of a service account")
	cmd.AddCommand(rackCommand(), preUpgradeCommand())
	return cmd
}

func newClient(cmd *cobra.Command) (*kube.Client, error) {
	env := environ.From(cmd.Context())
	host, credentials := env.Get("KUBERNETES_SERVICE_HOST"), cmd.Flag("credentials").Value.String()
	if host == "" || credentials == "" {
		return nil, errors.New("this command runs in a pod: it needs KUBERNETES_SERVICE_HOST and --credentials")
	}
	return kube.NewClient(net.JoinHostPort(host, env.Get("KUBERNETES_SERVICE_PORT")), credentials)
}

func rackCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "rack NODE LABEL FILE",
		Short:  "Write the label of a node to a file",
		Hidden: true,
		Args:   cobra.ExactArgs(3),
		RunE: func(cmd *cobra.Command, args []string) error {
			node, label, file := args[0], args[1], args[2]
			api, err := newClient(cmd)
			if err != nil {
				return err
			}
			rack, err := api.NodeLabel(cmd.Context(), node, label)
			if err != nil {
				return fmt.Errorf("let the pod get its node, or change the value rack.source: %w", err)
			}
			if rack == "" {
				cmd.PrintErrf("node %s has no label %s, so the broker has no rack\n", node, label)
			}
			return os.WriteFile(file, []byte(rack), 0o644)
		},
	}
}
