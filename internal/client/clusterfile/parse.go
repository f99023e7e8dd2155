package clusterfile

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"

	"varve/internal/client/aclcheck"
	"varve/internal/config"
	"varve/metadata"
)

// A parser makes a File.
type parser struct {
	reader
	sources Sources
	start   int // what the lines of the current source are counted from in file and lines
	file    File
	// lines has the line of each thing that the sources have named so far, by its words.
	lines map[string]int
}

// Parse reads all YAML documents of a file, which may be Strimzi's KafkaTopic resources.
// If there are mistakes, it returns them by line, and the file is of no use.
// No mistake repeats what stands in place of a password.
func Parse(text string) (*File, []Mistake) { return Sources{{Text: text}}.Parse() }

// parse adds a source to p.file, and returns its mistakes with their own lines.
func (p *parser) parse(text string) []Mistake {
	p.mistakes = nil
	for i, line := range strings.Split(text, "\n") {
		if !utf8.ValidString(line) {
			return []Mistake{{i + 1, "this line is not UTF-8: save the file in that encoding"}}
		}
	}

	for _, n := range p.documents(text) {
		if p.mapping(n, "the file")["kind"] != nil {
			p.kubernetesObject(n)
		} else {
			p.document(n)
		}
	}
	slices.SortStableFunc(p.mistakes, func(a, b Mistake) int { return cmp.Compare(a.Line, b.Line) })
	return p.mistakes
}

func (p *parser) document(root *yaml.Node) {
	top, _ := p.fields(root, "the file", "settings", "unset", "topics", "users", "acls", "quotas", "schemas",
		"mirrors")
	p.addBrokerSettings(p.settings(top))
	p.refuseSecrets(p.mapping(top["settings"], "settings"))
	for _, n := range p.list(top["topics"], "topics") {
		p.topic(n)
	}
	for _, n := range p.list(top["users"], "users") {
		p.user(n)
	}
	for _, n := range p.list(top["acls"], "acls") {
		p.acls(n)
	}
	for _, n := range p.list(top["quotas"], "quotas") {
		p.quota(n)
	}
	for _, n := range p.list(top["schemas"], "schemas") {
		p.schema(n)
	}
	for _, n := range p.list(top["mirrors"], "mirrors") {
		p.mirror(n)
	}
}

// addBrokerSettings merges the settings of a document with those of earlier ones.
func (p *parser) addBrokerSettings(s Settings) {
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(s.Set)), s.Unset) {
		p.once(s.Line, "setting "+name)
	}
	all := &p.file.Brokers
	if all.Line == 0 && s.Line != 0 {
		all.Line = p.start + s.Line
	}
	all.Unset = append(all.Unset, s.Unset...)
	maps.Copy(all.Set, s.Set)
}

// once notes a mistake if the file has named a thing before: the two entries may disagree.
func (p *parser) once(line int, thing string) {
	if before, isNamed := p.lines[thing]; isNamed {
		p.note(line, "%s is in %s already: keep one of them", thing, p.place(before))
		return
	}
	p.lines[thing] = p.start + line
}

// settings reads the fields settings and unset.
func (p *parser) settings(fields map[string]*yaml.Node) Settings {
	s := Settings{Set: map[string]string{}, Unset: p.texts(fields["unset"], "unset")}
	if first := cmp.Or(fields["settings"], fields["unset"]); first != nil {
		s.Line = first.Line
	}

	values := p.mapping(fields["settings"], "settings")
	for _, name := range slices.Sorted(maps.Keys(values)) {
		switch value := values[name]; {
		case isEmpty(value): // somebody may have forgotten it, and a default may remove records
			p.note(value.Line, "%s has no value: give one, or name it under unset to go back to the default", name)
		case slices.Contains(s.Unset, name):
			p.note(value.Line, "%s is under unset, too: keep one of them", name)
		case value.Kind == yaml.ScalarNode && value.ShortTag() == "!!str":
			text, err := config.WithUnits(name, value.Value) // may be empty, as a list of nothing is
			if err != nil {
				p.note(value.Line, "%v", err)
			}
			s.Set[name] = text
		default:
			s.Set[name] = strings.Join(p.texts(value, name), ",")
		}
	}
	slices.Sort(s.Unset)
	s.Unset = slices.Compact(s.Unset)
	return s
}

// refuseSecrets notes the settings of brokers that are secret. Brokers do not tell their values, so
// no plan could compare them.
func (p *parser) refuseSecrets(settings map[string]*yaml.Node) {
	for name, value := range settings {
		d, _ := config.BrokerDef(name)
		looksSecret := strings.HasSuffix(name, ".password") || strings.HasSuffix(name, ".jaas.config")
		if d.Type == config.Password || looksSecret {
			p.note(value.Line, "%s is a secret, and this file has none: put it into the brokers' own files", name)
		}
	}
}

// entry reads what all entries have. One that is deleted has none of the fields in notDeleted.
func (p *parser) entry(n *yaml.Node, fields map[string]*yaml.Node, notDeleted ...string) Entry {
	e := Entry{Line: p.start + n.Line, Delete: p.truth(fields["delete"], "delete")}
	for _, name := range notDeleted {
		// A forgotten hyphen would join a deletion to the entry before it.
		if e.Delete && fields[name] != nil {
			p.note(fields[name].Line, "an entry with delete: true has no %s: leave out one of them", name)
		}
	}
	return e
}

// name reads the name of a topic or user.
func (p *parser) name(n *yaml.Node, fields map[string]*yaml.Node, kind string) string {
	if fields["name"] == nil {
		p.note(n.Line, "this %s has no name: add name: NAME", kind)
	}
	name := p.text(fields["name"], "name")
	if name != "" {
		p.once(n.Line, kind+" "+name)
	}
	return name
}

func (p *parser) topic(n *yaml.Node) {
	fields, isSound := p.fields(n, "a topic", "name", "partitions", "replicas", "settings", "unset", "delete")
	if isSound {
		p.addTopic(n, fields)
	}
}

func (p *parser) addTopic(n *yaml.Node, fields map[string]*yaml.Node) {
	p.file.Topics = append(p.file.Topics, Topic{
		Entry:      p.entry(n, fields, "partitions", "replicas", "settings", "unset"),
		Name:       p.name(n, fields, "topic"),
		Partitions: p.count(fields["partitions"], "partitions", math.MaxInt32),
		Replicas:   p.count(fields["replicas"], "replicas", math.MaxInt16),
		Settings:   p.settings(fields),
	})
}

func (p *parser) user(n *yaml.Node) {
	fields, isSound := p.fields(n, "a user", "name", "password", "delete")
	if !isSound {
		return
	}
	u := User{Entry: p.entry(n, fields, "password"), Name: p.name(n, fields, "user")}

	// What stands here may be the password itself, so no mistake quotes it.
	where := fields["password"]
	if where != nil && where.Kind == yaml.MappingNode && len(where.Content) == 2 {
		switch where.Content[0].Value {
		case "env":
			u.Password.Env = resolved(where.Content[1]).Value
		case "file":
			u.Password.File = resolved(where.Content[1]).Value
		}
	}
	if u.Password == (Secret{}) && !u.Delete {
		p.note(cmp.Or(where, n).Line, "say where the password is, and not what it is: write password: {env: VARIABLE} "+
			"or password: {file: PATH}")
	}
	p.file.Users = append(p.file.Users, u)
}

// acls reads an entry that has an ACL for each of its resources and operations.
func (p *parser) acls(n *yaml.Node) {
	fields, isSound := p.fields(n, "an ACL", "principal", "host", "allow", "deny", "topic", "group",
		"transactional_id", "cluster", "pattern", "delete")
	if !isSound {
		return
	}
	mistakesBefore := len(p.mistakes)
	entry := p.entry(n, fields)
	principal := Principal(p.text(fields["principal"], "principal"))
	host := cmp.Or(p.text(fields["host"], "host"), "*")
	resources := p.resources(fields)
	allowed := p.operations(fields["allow"], "allow")
	denied := p.operations(fields["deny"], "deny")

	switch {
	case fields["principal"] == nil:
		p.note(n.Line, "this ACL is for nobody: add principal: User:NAME")
	case len(resources) == 0:
		p.note(n.Line, "this ACL is about nothing: add topic, group, transactional_id or cluster: true")
	case len(allowed)+len(denied) == 0:
		p.note(n.Line, "this ACL has no operation: add allow or deny, as in allow: [read, describe]")
	}

	var rule []metadata.ACL
	for _, a := range resources {
		a.Principal = principal
		a.Host = host
		for i, operation := range slices.Concat(allowed, denied) {
			a.Operation = operation
			a.Allow = i < len(allowed)
			p.once(n.Line, DescribeACL(a)+" for "+principal)
			p.file.ACLs = append(p.file.ACLs, ACL{entry, a})
			rule = append(rule, a)
		}
	}

	// An ACL that matches nothing may exist, and must be deletable.
	if !entry.Delete && len(p.mistakes) == mistakesBefore {
		p.checkRule(rule, fields)
	}
}

// checkRule notes a mistake if the ACLs of an entry cannot match.
func (p *parser) checkRule(rule []metadata.ACL, fields map[string]*yaml.Node) {
	if err := aclcheck.Check(rule); err != nil && fields[err.Field] != nil { // a missing one is noted already
		p.note(fields[err.Field].Line, "%v", err)
	}
	for _, field := range []string{"group", "transactional_id"} {
		if n := fields[field]; n != nil && n.Style == 0 && strings.Contains(n.Value, ",") {
			p.note(n.Line, "%s has a comma: write a list, as in [a, b], or put one name in quotes", field)
		}
	}
}

// resources returns an ACL for each resource that an entry names. They have nothing else yet.
func (p *parser) resources(fields map[string]*yaml.Node) []metadata.ACL {
	pattern := kmsg.ACLResourcePatternTypeLiteral
	switch text := p.text(fields["pattern"], "pattern"); strings.ToLower(text) {
	case "", "literal":
	case "prefixed":
		pattern = kmsg.ACLResourcePatternTypePrefixed
	default:
		p.note(fields["pattern"].Line, "pattern: %s: take literal or prefixed", text)
	}

	var acls []metadata.ACL
	for _, kind := range []kmsg.ACLResourceType{kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup,
		kmsg.ACLResourceTypeTransactionalId} {
		field := strings.ToLower(kind.String())
		for _, name := range p.texts(fields[field], field) {
			acls = append(acls, metadata.ACL{Resource: kind, Pattern: pattern, Name: name})
		}
	}
	if p.truth(fields["cluster"], "cluster") {
		acls = append(acls, metadata.ACL{Resource: kmsg.ACLResourceTypeCluster,
			Pattern: kmsg.ACLResourcePatternTypeLiteral, Name: ClusterName})
	}
	return acls
}

func (p *parser) operations(n *yaml.Node, what string) []kmsg.ACLOperation {
	var operations []kmsg.ACLOperation
	for _, text := range p.texts(n, what) {
		operation, err := ParseOperation(text)
		if err != nil {
			p.note(n.Line, "%v", err)
		}
		operations = append(operations, operation)
	}
	return operations
}

func (p *parser) quota(n *yaml.Node) {
	fields, isSound := p.fields(n, "a quota", "user", "client_id", "ip", "settings", "unset", "delete")
	if !isSound {
		return
	}
	q := Quota{Entry: p.entry(n, fields, "settings", "unset"), Settings: p.settings(fields)}
	if cmp.Or(fields["user"], fields["client_id"], fields["ip"]) == nil {
		p.note(n.Line, "this quota is for nobody: add user, client_id or ip, with a name or %s", DefaultEntity)
	}
	if !q.Delete && isEmpty(fields["settings"]) && fields["unset"] == nil {
		p.note(n.Line, "this quota sets nothing: add settings, unset or delete: true")
	}

	for _, kind := range EntityTypes {
		field := strings.ReplaceAll(kind, "-", "_")
		if name := p.text(fields[field], field); name != "" {
			if err := NameEntity(&q.Entity, kind, name); err != nil {
				p.note(fields[field].Line, "%v", err)
			}
		}
	}

	values := p.mapping(fields["settings"], "settings")
	for name, text := range q.Settings.Set {
		if _, err := ParseQuotaOf(name, text); err != nil {
			p.note(values[name].Line, "%s: %v", name, err)
		}
	}
	if q.Entity != (metadata.QuotaEntity{}) {
		p.once(n.Line, "the quota of "+DescribeEntity(q.Entity))
	}
	p.file.Quotas = append(p.file.Quotas, q)
}
