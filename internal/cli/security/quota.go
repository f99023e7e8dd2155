package security

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/client/accessplan"
	"varve/internal/client/clusterfile"
	"varve/internal/client/kafkaops"
	"varve/metadata"
)

func quotaCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "quota", Short: "Say how much users, clients and addresses may use",
		Aliases: []string{"quotas"}}
	cmd.AddCommand(quotaAlterCommand(), quotaListCommand(), quotaDeleteCommand())
	return cmd
}

// entityFlags are the flags by which rpk says whom a quota is for.
type entityFlags struct{ names, defaults []string }

func (f *entityFlags) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&f.names, "name", nil, "user=NAME, client-id=NAME or ip=ADDRESS; may be repeated")
	cmd.Flags().StringSliceVar(&f.defaults, "default", nil, "user, client-id or ip: each that has no quota of its own")
}

// read returns whom the flags name. Without flags, that is the zero entity.
func (f *entityFlags) read() (entity metadata.QuotaEntity, err error) {
	for _, text := range f.names {
		kind, name, _ := strings.Cut(text, "=")
		if err := clusterfile.NameEntity(&entity, kind, name); err != nil {
			return entity, fmt.Errorf("--name %s: %w", text, err)
		}
	}
	for _, kind := range f.defaults {
		if err := clusterfile.NameEntity(&entity, kind, clusterfile.DefaultEntity); err != nil {
			return entity, fmt.Errorf("--default %s: %w", kind, err)
		}
	}
	return entity, nil
}

// readOne is read for a command that needs an entity.
func (f *entityFlags) readOne() (metadata.QuotaEntity, error) {
	if len(f.names)+len(f.defaults) == 0 {
		return metadata.QuotaEntity{}, errors.New("for whom? Give --name, as in --name user=alice, or --default user")
	}
	return f.read()
}

// A quotaChange is one run of varve security quota alter or delete.
type quotaChange struct {
	connect.ClientFlags
	review    output.Review
	whom      entityFlags
	set       map[string]string
	unset     []string
	unsetsAll bool
	onlyCheck bool
}

func (c *quotaChange) addFlags(cmd *cobra.Command) {
	c.AddFlags(cmd)
	c.review.AddFlags(cmd)
	c.whom.addFlags(cmd)
}

func quotaAlterCommand() *cobra.Command {
	c := quotaChange{set: map[string]string{}}
	var add []string
	cmd := &cobra.Command{
		Use:   "alter",
		Short: "Set and remove quotas",
		Long: `Set and remove quotas. Users and client ids can have producer_byte_rate, consumer_byte_rate,
request_percentage and controller_mutation_rate. Addresses can have connection_creation_rate.`,
		Example: `  varve security quota alter --name user=alice --add producer_byte_rate=1048576
  varve security quota alter --default client-id --delete consumer_byte_rate`,
		Aliases: []string{"create"},
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			entity, err := c.whom.readOne()
			if err != nil {
				return err
			}
			for _, text := range add {
				key, value, _ := strings.Cut(text, "=")
				if _, err := clusterfile.ParseQuota(value); err != nil {
					return fmt.Errorf("--add %s: write KEY=VALUE: %w", text, err)
				}
				c.set[key] = value
			}
			if len(c.set)+len(c.unset) == 0 {
				return errors.New("nothing to change: give --add KEY=VALUE or --delete KEY")
			}
			return c.Ask(cmd, func(_ context.Context, admin *kadm.Client) error { return c.run(cmd, admin, entity) })
		},
	}

	c.addFlags(cmd)
	cmd.Flags().StringSliceVar(&add, "add", nil, "KEY=VALUE to set; may be repeated")
	cmd.Flags().StringSliceVar(&c.unset, "delete", nil, "key to remove; may be repeated")
	cmd.Flags().BoolVar(&c.onlyCheck, "dry", false, "only check whether the quotas could be changed")
	return cmd
}

func quotaDeleteCommand() *cobra.Command {
	c := quotaChange{unsetsAll: true}
	cmd := &cobra.Command{
		Use:     "delete",
		Short:   "Remove all quotas of a user, client or address",
		Example: `  varve security quota delete --name user=alice`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			entity, err := c.whom.readOne()
			if err != nil {
				return err
			}
			return c.Ask(cmd, func(_ context.Context, admin *kadm.Client) error { return c.run(cmd, admin, entity) })
		},
	}
	c.addFlags(cmd)
	return cmd
}

func (c *quotaChange) run(cmd *cobra.Command, admin *kadm.Client, entity metadata.QuotaEntity) error {
	finish := func(err error) error {
		outcome := connect.NewOutcome(clusterfile.DescribeEntity(entity), err)
		return c.PrintOutcomes(cmd, "ENTITY", []connect.Outcome{outcome})
	}
	alter := func(onlyCheck bool) error {
		ctx, cancel := context.WithTimeout(cmd.Context(), connect.RequestTimeout)
		defer cancel()
		return kafkaops.AlterQuotas(ctx, admin, entity, c.set, c.unset, onlyCheck)
	}

	// A script that names its keys needs no permission to read quotas.
	isShown := c.review.DryRun || c.review.Asks(cmd)
	var now map[string]float64
	if isShown || c.unsetsAll {
		ctx, cancel := context.WithTimeout(cmd.Context(), connect.RequestTimeout)
		defer cancel()
		all, err := kafkaops.FetchQuotas(ctx, admin)
		if err != nil {
			return finish(err)
		}
		now = all[entity]
	}
	if c.unsetsAll {
		if len(now) == 0 {
			return finish(errors.New("it has no quota: varve security quota list shows all"))
		}
		c.unset = slices.Sorted(maps.Keys(now))
	}

	p, err := accessplan.Quotas(entity, now, c.set, c.unset)
	if err != nil {
		return err
	}
	if isShown || c.onlyCheck {
		if err := alter(true); err != nil || c.onlyCheck {
			return finish(err)
		}
	}
	if ok, err := c.review.Approve(cmd, c, c.Format, p); !ok {
		return err
	}
	return finish(alter(false))
}

// A ShownQuota is what varve security quota list says of a user, client or address.
type ShownQuota struct {
	Entity map[string]string  `json:"entity"`
	Values map[string]float64 `json:"values"`
	name   string
}

// ShowQuotas returns the quotas of those entities that have all the parts of filter, by name.
func ShowQuotas(all map[metadata.QuotaEntity]map[string]float64, filter metadata.QuotaEntity) []ShownQuota {
	shown := []ShownQuota{}
	for entity, values := range all {
		names := clusterfile.EntityNames(entity)
		matches := true
		for kind, name := range clusterfile.EntityNames(filter) {
			matches = matches && names[kind] == name
		}
		if matches {
			shown = append(shown, ShownQuota{names, values, clusterfile.DescribeEntity(entity)})
		}
	}
	slices.SortFunc(shown, func(x, y ShownQuota) int { return strings.Compare(x.name, y.name) })
	return shown
}

func quotaListCommand() *cobra.Command {
	var a connect.ClientFlags
	var whom entityFlags
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List all quotas, or those that match the flags",
		Example: `  varve security quota list --name user=alice`,
		Aliases: []string{"ls", "describe"},
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			filter, err := whom.read()
			if err != nil {
				return err
			}
			return a.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
				all, err := kafkaops.FetchQuotas(ctx, admin)
				if err != nil {
					return errors.New(kafkaops.Reason(err))
				}

				shown := ShowQuotas(all, filter)
				t := &textfmt.Table{Header: []string{"ENTITY", "QUOTA", "VALUE"}}
				for _, q := range shown {
					for _, key := range slices.Sorted(maps.Keys(q.Values)) {
						t.Add(q.name, key, clusterfile.FormatQuota(q.Values[key]))
					}
				}
				return a.Print(cmd.OutOrStdout(), shown, t)
			})
		},
	}
	a.AddFlags(cmd)
	whom.addFlags(cmd)
	return cmd
}
