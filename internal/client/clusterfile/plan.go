package clusterfile

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"varve/internal/config"
	"varve/internal/replication/topicdefaults"
	"varve/metadata"
)

// A Cluster is how the things are now that a file names.
type Cluster struct {
	Caller string // the user who applies the file; empty without a login

	Brokers map[string]string // settings that were changed for all brokers
	Topics  map[string]TopicState
	Users   map[string]bool
	ACLs    map[metadata.ACL]bool
	Quotas  map[metadata.QuotaEntity]map[string]float64
}

// A TopicState is a topic that exists.
type TopicState struct {
	Partitions, Replicas int
	Settings             map[string]string // its own, without defaults
	Defaults             map[string]string // the brokers' settings for its path and fallback, unless they are direct
}

// An Action is what a step does.
type Action string

// The actions.
const (
	Create Action = "create"
	Change Action = "change"
	Delete Action = "delete"
)

// A Kind is what a step is about.
type Kind string

// The kinds.
const (
	OfBrokers Kind = "settings"
	OfTopic   Kind = "topic"
	OfUser    Kind = "user"
	OfACL     Kind = "acl"
	OfQuota   Kind = "quota"
)

// A Step changes one thing. Each field below Line is set for the kinds that have such a thing.
type Step struct {
	Action  Action   `json:"action"`
	Kind    Kind     `json:"kind"`
	Name    string   `json:"name"`
	Details []string `json:"details"` // for people
	Line    int      `json:"line"`    // of the file

	Settings             Settings             `json:"-"` // only those that differ
	Partitions, Replicas int                  `json:"-"` // 0: as it is, or the cluster's default
	Password             Secret               `json:"-"`
	ACL                  metadata.ACL         `json:"-"`
	Entity               metadata.QuotaEntity `json:"-"`
}

// A planner collects the steps, and the reasons why no steps can make the cluster as the file says.
type planner struct {
	now      *Cluster
	steps    []Step
	mistakes []Mistake
}

// Plan returns the steps that make a cluster as a file says, in the order in which to take them.
// They remove only what the file names with delete or unset. Brokers do not tell passwords, so a
// user who exists gets the file's password only with setPasswords.
func Plan(f *File, now *Cluster, setPasswords bool) ([]Step, []Mistake) {
	p := &planner{now: now}
	p.changeSettings(Step{Action: Change, Kind: OfBrokers, Name: "all brokers", Line: f.Brokers.Line}, f.Brokers,
		now.Brokers, cleanBy(config.BrokerDef))
	for _, t := range f.Topics {
		p.topic(t, f.Brokers)
	}
	for _, q := range f.Quotas {
		p.quota(q)
	}
	for _, u := range f.Users {
		p.user(u, setPasswords)
	}
	for _, a := range f.ACLs {
		p.acl(a)
	}

	slices.SortStableFunc(p.steps, func(a, b Step) int { return cmp.Compare(a.phase(now.Caller), b.phase(now.Caller)) })
	return p.steps, p.mistakes
}

// The phases of a plan, in their order. Nothing is deleted before all that may replace it is there.
// A user exists only while the ACLs that limit that user do. What takes rights from the caller
// comes late, because the other steps need these rights.
const (
	makeOthers = iota
	makeACLs
	makeUsers
	denyCaller
	deleteOthers
	deleteUsers
	deleteACLs
	deleteCaller
)

func (s Step) phase(caller string) int {
	if s.Action == Delete {
		switch {
		case s.Kind == OfUser && s.Name == caller:
			return deleteCaller
		case s.Kind == OfUser:
			return deleteUsers
		case s.Kind == OfACL:
			return deleteACLs
		}
		return deleteOthers
	}

	switch {
	case s.Kind == OfACL && !s.ACL.Allow && s.ACL.Principal == "User:"+caller:
		return denyCaller
	case s.Kind == OfACL:
		return makeACLs
	case s.Kind == OfUser:
		return makeUsers
	}
	return makeOthers
}

// A cleaner writes the value of a setting in one way for all ways that mean the same.
type cleaner func(name, value string) string

// cleanBy returns the cleaner for the settings that find knows.
func cleanBy(find func(name string) (config.Def, bool)) cleaner {
	return func(name, value string) string {
		d, _ := find(name) // a setting that Varve does not know is compared as text
		value = d.Clean(value)
		switch d.Type {
		case config.Short, config.Int, config.Long:
			if n, err := strconv.ParseInt(value, 10, 64); err == nil {
				return strconv.FormatInt(n, 10)
			}
		case config.Double:
			return cleanNumber(name, value)
		}
		return value
	}
}

// cleanNumber is the cleaner for numbers that may have a fraction.
func cleanNumber(_, value string) string {
	if n, err := strconv.ParseFloat(value, 64); err == nil {
		return FormatQuota(n)
	}
	return value
}

// changeSettings adds to a step the settings that differ from those of now. It keeps the step if
// that creates or changes anything.
func (p *planner) changeSettings(step Step, wanted Settings, now map[string]string, clean cleaner) {
	step.Settings = Settings{Set: map[string]string{}}
	for _, name := range slices.Sorted(maps.Keys(wanted.Set)) {
		value := wanted.Set[name]
		before, isSet := now[name]
		switch {
		case isSet && clean(name, before) == clean(name, value):
			continue
		case step.Action == Create:
			step.Details = append(step.Details, fmt.Sprintf("%s: %s", name, value))
		case isSet:
			step.Details = append(step.Details, fmt.Sprintf("%s: %s -> %s", name, before, value))
		default:
			step.Details = append(step.Details, fmt.Sprintf("%s: (not set) -> %s", name, value))
		}
		step.Settings.Set[name] = value
	}

	for _, name := range wanted.Unset {
		if before, isSet := now[name]; isSet {
			step.Settings.Unset = append(step.Settings.Unset, name)
			step.Details = append(step.Details, fmt.Sprintf("%s: %s -> (not set)", name, before))
		}
	}
	if len(step.Details) > 0 {
		p.steps = append(p.steps, step)
	}
}

// topic plans t. brokers are the file's settings of brokers, whose step comes first.
func (p *planner) topic(t Topic, brokers Settings) {
	now, exists := p.now.Topics[t.Name]
	step := Step{Action: Change, Kind: OfTopic, Name: t.Name, Line: t.Line}
	switch {
	case t.Delete && exists:
		step.Action = Delete
		step.Details = []string{"with all its records"}
		p.steps = append(p.steps, step)
		return
	case t.Delete:
		return

	case !exists:
		step.Action = Create
		step.Partitions = t.Partitions
		step.Replicas = t.Replicas
		step.Details = []string{"partitions: " + countOrDefault(t.Partitions),
			"replicas: " + countOrDefault(t.Replicas)}
	case t.Partitions > now.Partitions:
		step.Partitions = t.Partitions
		step.Details = []string{fmt.Sprintf("partitions: %d -> %d, and many keys move", now.Partitions, t.Partitions)}
	case t.Partitions != 0 && t.Partitions < now.Partitions:
		p.mistakes = append(p.mistakes, Mistake{t.Line, fmt.Sprintf("topic %s has %d partitions, and none can be "+
			"taken away: write partitions: %[2]d", t.Name, now.Partitions)})
	}

	if exists && t.Replicas != 0 && t.Replicas != now.Replicas {
		p.mistakes = append(p.mistakes, Mistake{t.Line, fmt.Sprintf("topic %s has %d replicas: write replicas: %[2]d, "+
			"or change them first with varve cluster partitions move", t.Name, now.Replicas)})
	}
	p.changeSettings(step, withDefaults(t.Settings, now, brokers), now.Settings, cleanBy(config.TopicDef))
}

// withDefaults returns wanted with the path and fallback that brokers would put in. So a plan shows them, and an unset
// that leads to the present value is no step.
func withDefaults(wanted Settings, now TopicState, brokers Settings) Settings {
	if now.Defaults == nil {
		return wanted
	}

	defaults := topicdefaults.Defaults(maps.Clone(now.Defaults))
	maps.Copy(defaults, brokers.Set)
	for _, name := range brokers.Unset {
		delete(defaults, name)
	}
	result := defaults.Edit(now.Settings, wanted.Set, wanted.Unset)

	all := Settings{Set: map[string]string{}, Unset: slices.Clone(wanted.Unset)}
	maps.Copy(all.Set, wanted.Set)
	for name := range topicdefaults.Behind {
		if value, isSet := result[name]; isSet {
			all.Set[name] = value
			all.Unset = slices.DeleteFunc(all.Unset, func(unset string) bool { return unset == name })
		}
	}
	return all
}

func countOrDefault(n int) string {
	if n == 0 {
		return "the cluster's default"
	}
	return strconv.Itoa(n)
}

func (p *planner) quota(q Quota) {
	now := map[string]string{}
	for name, value := range p.now.Quotas[q.Entity] {
		now[name] = FormatQuota(value)
	}

	step := Step{Action: Change, Kind: OfQuota, Name: DescribeEntity(q.Entity), Line: q.Line, Entity: q.Entity}
	switch {
	case q.Delete:
		step.Action = Delete
		q.Settings = Settings{Unset: slices.Sorted(maps.Keys(now))}
	case len(now) == 0:
		step.Action = Create
	}

	// The plan shows the values as brokers will store them.
	wanted := Settings{Set: map[string]string{}, Unset: q.Settings.Unset}
	for name, text := range q.Settings.Set {
		wanted.Set[name] = cleanNumber(name, text)
	}
	p.changeSettings(step, wanted, now, cleanNumber)
}

func (p *planner) user(u User, setPassword bool) {
	step := Step{Kind: OfUser, Name: u.Name, Line: u.Line, Password: u.Password,
		Details: []string{"password: from " + cmp.Or(u.Password.File, "$"+u.Password.Env)}}
	switch exists := p.now.Users[u.Name]; {
	case u.Delete && exists:
		step.Action = Delete
		step.Details = []string{"open connections stay"}
	case !u.Delete && !exists:
		step.Action = Create
	case !u.Delete && setPassword:
		step.Action = Change
	default:
		return
	}
	p.steps = append(p.steps, step)
}

func (p *planner) acl(a ACL) {
	step := Step{Kind: OfACL, Name: a.Principal, Line: a.Line, ACL: a.ACL, Details: []string{DescribeACL(a.ACL)}}
	switch exists := p.now.ACLs[a.ACL]; {
	case a.Delete && exists:
		step.Action = Delete
	case !a.Delete && !exists:
		step.Action = Create
	default:
		return
	}
	p.steps = append(p.steps, step)
}
