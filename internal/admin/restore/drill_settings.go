package restore

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"varve/internal/auth/brokerlogin"
	"varve/internal/auth/userlock"
	"varve/internal/base/textfmt"
	"varve/internal/client/clusterfile"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/cluster/unwritable"
	"varve/internal/config/feature"
	"varve/internal/replication/txnrow"
	"varve/internal/store/image"
	"varve/metadata"
	"varve/security"
)

// What a restore would make of a resource that differs from the live one.
const (
	wouldBeMissing   = "missing"   // only the live cluster has it
	wouldBeBack      = "back"      // only the restored cluster has it
	wouldBeDifferent = "different" // both have it
)

// A difference is a resource that a restore would change. It has names, and no values: these may
// be secrets.
type difference struct {
	Kind         string   `json:"kind"`
	Name         string   `json:"name"`
	AfterRestore string   `json:"after_restore"`
	Settings     []string `json:"settings"` // those that differ, or that only one side has
}

// resources has the settings of the resources of one kind, by their names. The values are only
// compared.
type resources map[string]map[string]string

// comparedKinds are the resources that a drill compares, in the order of its report.
var comparedKinds = []struct {
	name, plural string
	of           func(*metadata.Image) resources
}{
	{"topic", "topics", topicResources},
	{"broker settings", "settings of brokers", brokerResources},
	{"group settings", "settings of groups", func(im *metadata.Image) resources { return im.GroupConfigs }},
	{"user", "users", userResources},
	{"acl", "ACLs", aclResources},
	{"quota", "quotas", quotaResources},
}

// compareImages returns what a restore would change, by kind and name. It never returns nil.
func compareImages(live, restored *metadata.Image) []difference {
	all := []difference{}
	for _, kind := range comparedKinds {
		now := kind.of(live)
		then := kind.of(restored)
		for _, name := range keysOfBoth(now, then) {
			d := difference{kind.name, name, wouldBeDifferent, differingKeys(now[name], then[name])}
			_, isLive := now[name]
			_, isRestored := then[name]
			switch {
			case !isRestored:
				d.AfterRestore = wouldBeMissing
			case !isLive:
				d.AfterRestore = wouldBeBack
			case len(d.Settings) == 0:
				continue
			}

			// It goes without saying that a topic which is not there has no id and no partitions.
			if kind.name == "topic" && d.AfterRestore != wouldBeDifferent {
				d.Settings = slices.DeleteFunc(d.Settings, func(s string) bool { return s == ofID || s == ofCount })
			}
			all = append(all, d)
		}
	}
	return all
}

// keysOfBoth returns the keys that a or b has, sorted.
func keysOfBoth[V any](a, b map[string]V) []string {
	keys := slices.AppendSeq(slices.AppendSeq([]string{}, maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.Compact(keys)
}

// differingKeys returns the keys that only one of a and b has, or that have different values.
func differingKeys(a, b map[string]string) []string {
	return slices.DeleteFunc(keysOfBoth(a, b), func(key string) bool {
		inA, hasA := a[key]
		inB, hasB := b[key]
		return hasA == hasB && inA == inB
	})
}

// A topic has these two beside its settings. Its id differs if it was deleted and made again.
const (
	ofID    = "id"
	ofCount = "partitions"
)

func topicResources(im *metadata.Image) resources {
	all := resources{}
	for name, t := range im.ByName {
		if t.IsVisible() && !t.IsInternal() {
			all[name] = map[string]string{ofID: t.ID.String(), ofCount: fmt.Sprint(len(t.Partitions))}
			maps.Copy(all[name], t.Configs)
		}
	}
	return all
}

// brokerResources also has the state that is stored under negative ids. An id without a name of its own keeps its
// number, so that no two share a name.
func brokerResources(im *metadata.Image) resources {
	all := resources{}
	for id, settings := range im.BrokerConfigs {
		name := fmt.Sprint(id)
		switch {
		case id == metadata.NoBroker:
			name = clusterfile.DefaultEntity
		case id == userlock.StoreID:
			name = "locked users"
		case id == mirrorstate.StoreID:
			name = "mirrors"
		case name == image.DrainingID:
			name = "draining brokers"
		case id == unwritable.StoreID, id == brokerlogin.StoreID, id == image.UncomparedID:
			continue // it ends with the brokers' processes
		case id == txnrow.StoreID:
			continue // a restore raises it
		case id < 0 && settings[feature.Name] != "":
			name = "feature level"
		}
		all[name] = settings
	}
	return all
}

func userResources(im *metadata.Image) resources {
	mechanisms := map[metadata.SCRAMMechanism]string{metadata.SCRAMSHA256: security.ScramSHA256,
		metadata.SCRAMSHA512: security.ScramSHA512}
	all := resources{}
	for name, credentials := range cmp.Or(im.Access, &metadata.Access{}).Users {
		all[name] = map[string]string{}
		for mechanism, c := range credentials {
			all[name][mechanisms[mechanism]] = fmt.Sprintf("%x %d %x %x", c.Salt, c.Iterations, c.StoredKey,
				c.ServerKey)
		}
	}
	return all
}

func aclResources(im *metadata.Image) resources {
	all := resources{}
	for _, a := range cmp.Or(im.Access, &metadata.Access{}).ACLs {
		all[a.Principal+": "+clusterfile.DescribeACL(a)] = nil
	}
	return all
}

func quotaResources(im *metadata.Image) resources {
	all := resources{}
	for entity, limits := range cmp.Or(im.Quotas, &metadata.Quotas{}).Limits {
		values := map[string]string{}
		for key, limit := range limits {
			values[key] = fmt.Sprint(limit)
		}
		all[clusterfile.DescribeEntity(entity)] = values
	}
	return all
}

// differenceTables returns what a restore would change, and how much of each kind, for people.
func differenceTables(all []difference) []*textfmt.Table {
	if len(all) == 0 {
		return []*textfmt.Table{{Header: []string{"all topics, settings, users, ACLs and quotas would be as they are"}}}
	}

	list := &textfmt.Table{Header: []string{"KIND", "NAME", "AFTER A RESTORE", "SETTINGS"}}
	counts := map[string]int{}
	for _, d := range all {
		list.Add(d.Kind, d.Name, d.AfterRestore, strings.Join(d.Settings, ", "))
		counts[d.Kind]++
	}
	var sums []string
	for _, kind := range comparedKinds {
		if n := counts[kind.name]; n > 0 {
			sums = append(sums, fmt.Sprintf("%s: %d", kind.plural, n))
		}
	}
	return []*textfmt.Table{list, {Header: []string{"differences in " + strings.Join(sums, ", ")}}}
}
