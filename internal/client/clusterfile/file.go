// Package clusterfile reads the file that `varve apply` takes, and plans the changes that make a
// cluster as the file says. It only decides: it opens no file and no connection.
package clusterfile

import (
	"fmt"

	"varve/metadata"
)

// A File says how some things in a cluster shall be. It says nothing about the others.
type File struct {
	Brokers Settings // of all brokers
	Topics  []Topic
	Users   []User
	ACLs    []ACL
	Quotas  []Quota
	Schemas []Schema
	Mirrors []Mirror
}

// An Entry is what all entries of a file have.
type Entry struct {
	Line   int
	Delete bool // the thing shall not exist
}

// Settings are values that shall be set, and names that shall have no value of their own.
type Settings struct {
	Line  int
	Set   map[string]string
	Unset []string
}

// IsEmpty returns true if nothing is set or unset.
func (s Settings) IsEmpty() bool { return len(s.Set)+len(s.Unset) == 0 }

// A Topic is an entry under topics.
type Topic struct {
	Entry
	Name string
	// Partitions and Replicas are 0 if the file does not say them.
	Partitions, Replicas int
	Settings             Settings
}

// A User is an entry under users.
type User struct {
	Entry
	Name     string
	Password Secret
}

// A Secret says where a password is. One of its fields is set.
type Secret struct{ Env, File string }

// An ACL is one operation of an entry under acls.
type ACL struct {
	Entry
	metadata.ACL
}

// A Quota is an entry under quotas.
type Quota struct {
	Entry
	Entity   metadata.QuotaEntity
	Settings Settings
}

// A Mistake is a reason why a file cannot be applied.
type Mistake struct {
	Line int    // 0: not known
	Text string // cause and remedy
}

// In returns the mistake as editors read it: after the name of its file and its line.
func (m Mistake) In(path string) string {
	if m.Line == 0 {
		return path + ": " + m.Text
	}
	return fmt.Sprintf("%s:%d: %s", path, m.Line, m.Text)
}
