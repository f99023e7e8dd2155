package security

import (
	"context"
	"fmt"
	"net/netip"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/textfmt"
	"varve/internal/broker/authconfig"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/cli/topic"
	"varve/internal/client/kafkaops"
	"varve/internal/config"
	"varve/internal/config/configfile"
	"varve/metadata"
	"varve/security"
)

// ACLCommand returns varve acl.
func ACLCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "acl", Short: "Explain what the ACLs of a cluster allow"}
	cmd.AddCommand(whyCommand())
	return cmd
}

// A question asks whether a principal may do an operation on a resource. Its fields are flags.
type question struct {
	principal, host     string
	operation, resource string
}

// A Decision answers a question.
type Decision struct {
	Allowed bool      `json:"allowed"`
	Why     string    `json:"why"`
	ACL     *ShownACL `json:"acl"` // that has decided; nil: none has
}

func whyCommand() *cobra.Command {
	var place connect.Flags
	var q question
	var out output.Format
	cmd := &cobra.Command{
		Use:   "why",
		Short: "Say whether somebody may do something, and which ACL decides it",
		Long: `Say whether a principal may do an operation on a resource, and which ACL decides it. The exit status is
1 if it may not.

--config is the configuration of a broker. It says whether the broker has an authorizer at all, and gives its
super.users and allow.everyone.if.no.acl.found. Without it, the ACLs alone decide.`,
		Example: `  varve acl why --principal User:alice --operation write --resource topic:orders --config varve.yaml`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := out.Check(); err != nil {
				return err
			}
			result, err := q.ask(cmd, &place)
			if err != nil {
				return err
			}

			if err := out.PrintOrSay(cmd.OutOrStdout(), result, textfmt.Printable(result.Why)+"\n"); err != nil {
				return err
			}
			if !result.Allowed {
				return &output.ExitError{Code: 1, Err: fmt.Errorf("%s may not %s %s", q.principal, q.operation,
					q.resource)}
			}
			return nil
		},
	}

	out.AddFlag(cmd)
	place.AddDirectFlags(cmd)
	cmd.Flags().StringVar(&q.principal, "principal", "", "who, as User:alice")
	cmd.Flags().StringVar(&q.host, "host", "127.0.0.1", "the address from which it connects")
	cmd.Flags().StringVar(&q.operation, "operation", "", "what, as read or alter_configs")
	cmd.Flags().StringVar(&q.resource, "resource", "", "on what: topic:NAME, group:ID, transactional_id:ID or cluster")
	topic.AllowOneValue(cmd, "principal", "host", "operation", "resource")
	for _, name := range []string{"principal", "operation", "resource"} {
		_ = cmd.MarkFlagRequired(name) // fails only for a flag that is not there
	}
	return cmd
}

// ask decides the question as a broker would.
func (q question) ask(cmd *cobra.Command, place *connect.Flags) (*Decision, error) {
	operation, err := kmsg.ParseACLOperation(q.operation)
	if err != nil {
		return nil, fmt.Errorf("--operation %s: use one of read, write, create, delete, alter, describe, "+
			"cluster_action, describe_configs, alter_configs, idempotent_write", q.operation)
	}
	resource, err := parseResource(q.resource)
	if err != nil {
		return nil, err
	}

	// The ACLs come from Postgres, so the question needs no broker, and no permissions on one.
	s, err := openStore(cmd.Context(), place, false)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	im, err := s.Snapshot(cmd.Context())
	if err != nil {
		return nil, err
	}

	a, err := authorizerAt(cmd.Context(), place.Config, im.Access)
	if err != nil {
		return nil, err
	}
	if a == nil {
		const why = "allowed: authorizer.class.name is not set, so everybody may do everything"
		return &Decision{Allowed: true, Why: why}, nil
	}

	if address, err := netip.ParseAddr(q.host); err == nil {
		q.host = address.Unmap().String() // as brokers know their clients
	}
	decision := a.Decide(security.Principal(q.principal), q.host, operation, resource)
	result := &Decision{Allowed: decision.Allowed, Why: decision.String()}
	if decision.Because != nil {
		result.ACL = &ShowACLs([]metadata.ACL{*decision.Because})[0]
	}
	return result, nil
}

// authorizerAt returns the authorizer that a broker with the configuration file at path has, so its
// answers are the broker's. nil: everybody may do everything. With an empty path there is one.
func authorizerAt(ctx context.Context, path string, access *metadata.Access) (*security.Authorizer, error) {
	set, err := configfile.Load(ctx, path)
	if err != nil {
		return nil, err
	}
	if path == "" {
		set["authorizer.class.name"] = kafkaops.StandardAuthorizer
	}

	cfg, err := config.NewBroker(set)
	if err != nil {
		return nil, err
	}
	return authconfig.AuthorizerOf(cfg, func() *metadata.Access { return access }), nil
}

// parseResource reads a resource such as topic:orders.
func parseResource(text string) (security.Resource, error) {
	kind, name, named := strings.Cut(text, ":")
	if strings.EqualFold(kind, "cluster") {
		return security.Resource{Type: kmsg.ACLResourceTypeCluster, Name: "kafka-cluster"}, nil
	}
	of, err := kmsg.ParseACLResourceType(kind)
	if err != nil || !named {
		return security.Resource{}, fmt.Errorf("--resource %s: write topic:NAME, group:ID, transactional_id:ID or "+
			"cluster", text)
	}
	return security.Resource{Type: of, Name: name}, nil
}
