package security

import (
	"cmp"
	"context"
	"errors"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/client/accessplan"
	"varve/internal/client/kafkaops"
	"varve/metadata"
)

func securityACLCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "acl", Short: "Create, list and delete the rules of who may do what"}
	cmd.AddCommand(aclCreateCommand(), aclListCommand(), aclDeleteCommand(), whyCommand())
	return cmd
}

// filterPatterns is the help of --resource-pattern-type in a filter.
const filterPatterns = "literal, prefixed, any, or match: all ACLs that count for the resource"

func aclCreateCommand() *cobra.Command {
	var a connect.ClientFlags
	var review output.Review
	var flags aclFlags
	cmd := &cobra.Command{
		Use:   "create",
		Short: "Allow or deny something",
		Long: `Create an ACL for each combination of principal, host, resource and operation.

With allow.everyone.if.no.acl.found=true, the first ACL about a resource locks out all whom it does not allow. That
needs --allow-loss.`,
		Example: `  varve security acl create --allow-principal alice --operation read --topic orders --group billing
  varve security acl create --allow-principal shop --operation write --topic shop. --resource-pattern-type prefixed`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := flags.read(); err != nil {
				return err
			}
			acls, err := flags.combine()
			if err != nil {
				return err
			}
			return a.Ask(cmd, func(ctx context.Context, _ *kadm.Client) error {
				now, err := readACLs(ctx, &a)
				if errors.Is(err, kerr.ClusterAuthorizationFailed) && !review.DryRun {
					err = nil // whoever is denied Describe may still have Alter
				}
				if err != nil {
					return errors.New(kafkaops.Reason(err))
				}

				p, err := now.Create(acls)
				if err != nil {
					return err
				}
				if ok, err := review.Approve(cmd, &a, a.Format, p); !ok {
					return err
				}
				return changeACLs(&a, cmd, kafkaops.SendACLs, acls)
			})
		},
	}
	a.AddFlags(cmd)
	review.AddFlags(cmd)
	review.AddAllowLossFlag(cmd)
	flags.addFlags(cmd, "literal", "literal: the whole name of a resource; prefixed: how names begin")
	return cmd
}

func aclListCommand() *cobra.Command {
	var a connect.ClientFlags
	var filter aclFlags
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List all ACLs, or those that match the flags",
		Example: `  varve security acl list --allow-principal alice
  varve security acl list --topic orders --resource-pattern-type match`,
		Aliases: []string{"ls", "describe"},
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := filter.read(); err != nil {
				return err
			}
			return a.Ask(cmd, func(ctx context.Context, _ *kadm.Client) error {
				acls, err := selectACLs(ctx, &a, &filter)
				if err != nil {
					return err
				}
				shown := ShowACLs(acls)
				return a.Print(cmd.OutOrStdout(), shown, aclTable(shown, false))
			})
		},
	}
	a.AddFlags(cmd)
	filter.addFlags(cmd, "any", filterPatterns)
	return cmd
}

func aclDeleteCommand() *cobra.Command {
	var a connect.ClientFlags
	var review output.Review
	var filter aclFlags
	var dry bool
	cmd := &cobra.Command{
		Use:     "delete",
		Short:   "Delete the ACLs that match the flags",
		Long:    "Delete the ACLs that varve security acl list shows with the same flags. It fails if there is none.",
		Example: `  varve security acl delete --allow-principal alice --topic orders`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := filter.read(); err != nil {
				return err
			}
			if filter.selectsAll() {
				return errors.New("which ACLs? Name a principal, a host, a resource or an operation")
			}

			return a.Ask(cmd, func(ctx context.Context, _ *kadm.Client) error {
				now, err := readACLs(ctx, &a)
				if err != nil {
					return errors.New(kafkaops.Reason(err))
				}
				acls := filter.among(now.All)
				if len(acls) == 0 {
					return errors.New("no ACL matches: varve security acl list shows all")
				}

				if dry {
					shown := ShowACLs(acls)
					return a.Print(cmd.OutOrStdout(), shown, aclTable(shown, false))
				}
				if ok, err := review.Approve(cmd, &a, a.Format, now.Delete(acls)); !ok {
					return err
				}
				return changeACLs(&a, cmd, kafkaops.WithdrawACLs, acls)
			})
		},
	}

	a.AddFlags(cmd)
	review.AddFlags(cmd)
	filter.addFlags(cmd, "any", filterPatterns)
	cmd.Flags().BoolVarP(&dry, "dry", "d", false, "only show which ACLs would be deleted")
	return cmd
}

// selectACLs returns the cluster's ACLs that match a filter.
func selectACLs(ctx context.Context, a *connect.ClientFlags, filter *aclFlags) ([]metadata.ACL, error) {
	ctx, cancel := context.WithTimeout(ctx, connect.RequestTimeout)
	defer cancel()
	acls, err := kafkaops.FetchACLs(ctx, a.Client)
	if err != nil {
		return nil, errors.New(kafkaops.Reason(err))
	}
	return filter.among(acls), nil
}

// readACLs returns what a plan needs to know of the cluster.
func readACLs(ctx context.Context, a *connect.ClientFlags) (now accessplan.ACLs, _ error) {
	ctx, cancel := context.WithTimeout(ctx, connect.RequestTimeout)
	defer cancel()

	connection, err := a.Read(ctx)
	if err != nil {
		return now, err
	}
	user, _ := connection.Login()
	now.Caller = "User:" + user

	if now.All, err = kafkaops.FetchACLs(ctx, a.Client); err != nil {
		return now, err
	}
	now.Open, err = accessplan.ReadOpen(ctx, a.Client)
	return now, err
}

// changeACLs creates or deletes ACLs, and prints what has become of each.
func changeACLs(a *connect.ClientFlags, cmd *cobra.Command, change kafkaops.ACLChange, acls []metadata.ACL) error {
	ctx, cancel := context.WithTimeout(cmd.Context(), connect.RequestTimeout)
	defer cancel()

	shown := ShowACLs(acls)
	failed := 0
	for i, err := range change(ctx, a.Client, acls) {
		if err != nil {
			failed++
			shown[i].Error = kafkaops.Reason(err)
		}
	}
	if err := a.Print(cmd.OutOrStdout(), shown, aclTable(shown, true)); err != nil {
		return err
	}
	return connect.SomeFailed(failed, len(acls))
}

// A ShownACL is what the commands say of an ACL.
type ShownACL struct {
	Principal  string `json:"principal"`
	Host       string `json:"host"`
	Type       string `json:"resource_type"`
	Name       string `json:"resource_name"`
	Pattern    string `json:"resource_pattern_type"`
	Operation  string `json:"operation"`
	Permission string `json:"permission"`
	Error      string `json:"error,omitempty"`
}

// ShowACLs returns ACLs as JSON has them.
func ShowACLs(acls []metadata.ACL) []ShownACL {
	shown := []ShownACL{}
	for _, a := range acls {
		shown = append(shown, ShownACL{Principal: a.Principal, Host: a.Host, Type: a.Resource.String(), Name: a.Name,
			Pattern: a.Pattern.String(), Operation: a.Operation.String(),
			Permission: kafkaops.PermissionType(a).String()})
	}
	return shown
}

// aclTable returns ACLs for people. withStatus adds whether the change of each has failed.
func aclTable(acls []ShownACL, withStatus bool) *textfmt.Table {
	t := &textfmt.Table{Header: []string{"PRINCIPAL", "HOST", "RESOURCE-TYPE", "RESOURCE-NAME", "RESOURCE-PATTERN-TYPE",
		"OPERATION", "PERMISSION"}}
	if withStatus {
		t.Header = append(t.Header, "STATUS")
	}
	for _, a := range acls {
		row := []any{a.Principal, a.Host, a.Type, a.Name, a.Pattern, a.Operation, a.Permission, cmp.Or(a.Error, "OK")}
		t.Add(row[:len(t.Header)]...)
	}
	return t
}
