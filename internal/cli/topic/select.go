package topic

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/cli/connect"
)

// A selection is the topics that the arguments of a command name.
type selection struct{ isRegex bool }

func (s *selection) addFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&s.isRegex, "regex", "r", false,
		"the names are regular expressions, for whole names; internal topics match only their own name")
}

// names returns each selected topic once. A pattern without a match is an error, since it may be mistyped.
func (s *selection) names(ctx context.Context, admin *kadm.Client, args []string) ([]string, error) {
	if !s.isRegex {
		return distinct(args), nil
	}
	ctx, cancel := context.WithTimeout(ctx, connect.RequestTimeout)
	defer cancel()
	topics, err := admin.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, err
	}
	return matchTopics(topics, args)
}

// matcher returns a function that accepts at least the names of the selected topics.
func (s selection) matcher(args []string) (func(name string) bool, error) {
	if s.isRegex {
		return matchNames(args)
	}
	return func(name string) bool { return slices.Contains(args, name) }, nil
}

// matchTopics returns the names of the topics that match one of the patterns, in order.
func matchTopics(topics kadm.TopicDetails, patterns []string) ([]string, error) {
	var names []string
	for _, pattern := range patterns {
		matches, err := matchNames([]string{pattern})
		if err != nil {
			return nil, err
		}

		before := len(names)
		for name, t := range topics {
			if matches(name) && (!t.IsInternal || name == pattern) {
				names = append(names, name)
			}
		}
		if len(names) == before {
			return nil, fmt.Errorf("no topic matches %q: a regular expression has to match the whole name, as in "+
				"orders.*", pattern)
		}
	}

	slices.Sort(names)
	return slices.Compact(names), nil
}

// distinct returns names without repetitions, in the same order.
func distinct(names []string) []string {
	seen := map[string]bool{}
	var unique []string
	for _, name := range names {
		if !seen[name] {
			unique = append(unique, name)
		}
		seen[name] = true
	}
	return unique
}

// AllowOneValue makes flags refuse a second value. It is for flags that select something of which a command can take
// only one: the first value must not be dropped silently.
func AllowOneValue(cmd *cobra.Command, names ...string) {
	for _, name := range names {
		flag := cmd.Flags().Lookup(name)
		flag.Value = &singleValue{Value: flag.Value}
	}
}

type singleValue struct {
	pflag.Value
	given *string
}

// Set implements pflag.Value.
func (v *singleValue) Set(text string) error {
	if v.given != nil && *v.given != text {
		return errors.New("it takes one value: run the command once for each")
	}
	v.given = &text
	return v.Value.Set(text)
}
