package cli

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/client/kafkaops"
	"varve/internal/config"
	"varve/internal/store/postgres"
)

// completionTimeout is how long a shell waits for the names that brokers know.
const completionTimeout = 3 * time.Second

// A nameLister returns the names that can stand at a place of a command line.
type nameLister func(cmd *cobra.Command) []string

// prepareCompletion sets up all commands for completion if a shell asks for it. Cobra keeps the functions for flags in
// a global map, so each call of Run would otherwise leave its command tree in memory.
func prepareCompletion(running *cobra.Command, _ []string) {
	if running.Name() != cobra.ShellCompRequestCmd {
		return
	}
	eachCommand(running.Root(), func(cmd *cobra.Command) {
		addCompletion(cmd, strings.TrimPrefix(cmd.CommandPath(), "varve "))
	})
}

// addCompletion has the shell complete those arguments and flags of a command that name topics,
// groups, subjects, users or profiles. path is the command without the word varve.
func addCompletion(cmd *cobra.Command, path string) {
	switch path {
	case "topic describe", "topic delete", "topic add-partitions", "topic alter-config", "topic trim-prefix",
		"topic consume", "topic produce", "topic fork", "tier explain", "topic describe-storage", "cluster info",
		"cluster partitions list", "cluster partitions elect", "cluster partitions move",
		"cluster partitions move-status", "cluster partitions move-cancel", "table describe", "table rebuild",
		"topic copy", "tier verify", "tier accept-loss", "tier cost":
		cmd.ValidArgsFunction = completeWith(topicNames)
	case "group describe", "group delete", "group seek", "group offset-delete", "group alter-config",
		"group describe-config", "group redrive":
		cmd.ValidArgsFunction = completeWith(groupNames)
	case "security user delete":
		cmd.ValidArgsFunction = completeWith(userNames)
	case "profile use", "profile print", "profile delete":
		cmd.ValidArgsFunction = completeWith(profileNames)
	}

	if strings.HasPrefix(path, "registry ") && strings.Contains(cmd.Use, "SUBJECT") {
		cmd.ValidArgsFunction = completeWith(subjectNames)
	}

	formats := func(*cobra.Command) []string {
		return []string{output.FormatText, output.FormatWide, output.FormatJSON, output.FormatYAML}
	}
	for flag, list := range map[string]nameLister{"topic": topicNames, "topics": topicNames, "group": groupNames,
		"to-group": groupNames, "share-group": groupNames, "profile": profileNames, "format": formats} {
		if cmd.Flags().Lookup(flag) != nil && path+" --"+flag != "topic produce --format" {
			_ = cmd.RegisterFlagCompletionFunc(flag, completeWith(list)) // fails if the flag has its own
		}
	}
}

// completeWith offers the names that begin with what was typed. Clients choose the names of groups,
// so those with signs that a shell obeys are left out.
func completeWith(list nameLister) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
		names := slices.DeleteFunc(list(cmd), func(name string) bool {
			return !strings.HasPrefix(name, typed) || !textfmt.PlainWord.MatchString(name) || name[0] == '-'
		})
		slices.Sort(names)
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}

// askForNames asks the brokers that the command line names so far. Completion has no place for
// errors: after one, there are no names.
func askForNames(cmd *cobra.Command, ask func(context.Context, *kadm.Client) []string) []string {
	flags := cmd.Flags()
	if flags.Lookup("X") == nil || flags.Changed("config") || flags.Changed("url") || flags.Changed("bootstrap") {
		return nil // the command finds its cluster in another way
	}

	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	defer cancel()
	client, err := connectionOf(cmd).Open(ctx, kgo.RequestRetries(0))
	if err != nil {
		return nil
	}
	defer client.Close()
	return ask(ctx, kadm.NewClient(client))
}

func connectionOf(cmd *cobra.Command) *connect.Flags {
	flags := cmd.Flags()
	var c connect.Flags
	c.Brokers, _ = flags.GetString("brokers")
	c.X, _ = flags.GetStringArray("X")
	c.Settings, _ = flags.GetString("command-config")
	c.Profile, _ = flags.GetString("profile")
	c.RegistryURL, _ = flags.GetString("registry")
	return &c
}

func subjectNames(cmd *cobra.Command) []string {
	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	defer cancel()
	client, err := connectionOf(cmd).Registry(ctx, nil)
	if err != nil {
		return nil
	}
	defer client.Close()
	subjects, _ := client.Subjects(ctx, "", false)
	return subjects
}

func topicNames(cmd *cobra.Command) []string {
	flags := cmd.Flags()
	if flags.Lookup("url") != nil && (flags.Lookup("X") == nil || flags.Changed("config") || flags.Changed("url")) {
		return topicNamesInPostgres(cmd)
	}
	return askForNames(cmd, func(ctx context.Context, admin *kadm.Client) []string {
		topics, _ := admin.ListTopics(ctx)
		return topics.Names()
	})
}

// topicNamesInPostgres is topicNames for a command line that asks no broker.
func topicNamesInPostgres(cmd *cobra.Command) (names []string) {
	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	defer cancel()

	var place connect.Flags
	place.Config, _ = cmd.Flags().GetString("config")
	place.URL, _ = cmd.Flags().GetString("url")
	_ = place.Direct(ctx, func(_ *config.Broker, store *postgres.Store) error { // after an error there are no names
		im, err := store.Snapshot(ctx)
		if err != nil {
			return err
		}
		for _, t := range im.Topics {
			if t.IsVisible() && !t.IsInternal() {
				names = append(names, t.Name)
			}
		}
		return nil
	})
	return names
}

func groupNames(cmd *cobra.Command) []string {
	return askForNames(cmd, func(ctx context.Context, admin *kadm.Client) []string {
		groups, _ := admin.ListGroups(ctx)
		return groups.Groups()
	})
}

func userNames(cmd *cobra.Command) []string {
	return askForNames(cmd, func(ctx context.Context, admin *kadm.Client) []string {
		users, _ := kafkaops.Users{Admin: admin}.List(ctx)
		return slices.Collect(maps.Keys(users))
	})
}

func profileNames(cmd *cobra.Command) []string {
	all, err := connect.ReadProfiles(cmd.Context())
	if err != nil {
		return nil
	}
	return slices.Collect(maps.Keys(all.Profiles))
}
