package clusterfile

import (
	"math"
	"strconv"

	"go.yaml.in/yaml/v3"

	"varve/internal/cluster/mirrorstate"
)

// OfMirror is the Kind of steps about a mirror. Plan returns none: they need the admin API.
const OfMirror Kind = "mirror"

// A Mirror is an entry under mirrors. It has all options.
type Mirror struct {
	Entry
	mirrorstate.Options
	Name   string
	Paused *bool // nil: as it is
}

func (p *parser) mirror(n *yaml.Node) {
	options := []string{"include", "exclude", "groups", "prefix", "settings", "acls", "schemas", "follow-deletes",
		"rate", "paused"}
	fields, isSound := p.fields(n, "a mirror", append(options, "name", "delete")...)
	if !isSound {
		return
	}
	text := func(name string) string { return p.text(fields[name], name) }
	truth := func(name string) bool { return p.truth(fields[name], name) }
	m := Mirror{Entry: p.entry(n, fields, options...), Name: text("name"), Options: mirrorstate.Options{
		Include: text("include"), Exclude: text("exclude"), Groups: text("groups"), Prefix: text("prefix"),
		Settings: p.settings(fields).Set, ACLs: truth("acls"), Schemas: truth("schemas"),
		FollowDeletes: truth("follow-deletes")}}
	if p.once(n.Line, "mirror "+m.Name); m.Name == "" {
		p.note(n.Line, "this mirror has no name: add that of its client file, without .properties")
	}
	if fields["paused"] != nil {
		m.Paused = new(truth("paused"))
	}
	if rate, err := strconv.ParseFloat(text("rate"), 64); err == nil && rate >= 0 && rate < 1e9 {
		m.Rate = int64(math.Ceil(rate * 1e6))
	} else if fields["rate"] != nil {
		p.note(fields["rate"].Line, "rate: take a number of MB per second")
	}
	p.file.Mirrors = append(p.file.Mirrors, m)
}
