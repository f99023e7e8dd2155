// Package contract is the language that the test driver speaks with the client programs; ../../README.md has its words.
package contract

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"time"
)

// ErrMissing is the answer of a library that cannot do what it is asked.
var ErrMissing = errors.New("missing")

// A Record is what clients send and get. Null is the value "-", as is a header that is not there.
type Record struct{ Key, Value, From string }

// Null is nil for "-", and the text's bytes otherwise.
func Null(text string) []byte {
	if text == "-" {
		return nil
	}
	return []byte(text)
}

// Text is the inverse of Null.
func Text(value []byte) string {
	if value == nil {
		return "-"
	}
	return string(value)
}

// A Client is one library. What is nil is missing.
type Client struct {
	Version  string // of the library
	Create   func(topic string, partitions, replicas int) error
	Describe func(topic string) (replicas map[int][]int32, err error)
	Delete   func(topic string) error
	Produce  func(topic, how string, records []Record) error
	Read     func(topic string, from time.Time, n int) ([]Record, error)
	// Copy writes the next n committed records of a topic to another one, and the group's offsets, in transactions.
	Copy func(group, from, to string, n int) ([]Record, error)
	// Join starts a member that hands over and then commits what it gets, until it is told to leave.
	Join func(group, topic string, got func([]Record)) (leave func() error, err error)
}

// Serve obeys standard input until it ends.
func Serve(c Client) {
	s := server{client: c, in: bufio.NewScanner(os.Stdin), members: map[string]func() error{}}
	s.say("hello " + c.Version)
	for s.in.Scan() {
		switch err := s.obey(strings.Fields(s.in.Text())); {
		case err == nil:
			s.say("ok")
		case errors.Is(err, ErrMissing):
			s.say("missing")
		default:
			s.say("failed " + strings.ReplaceAll(err.Error(), "\n", " "))
		}
	}
}

type server struct {
	client  Client
	in      *bufio.Scanner
	members map[string]func() error // how each leaves
	mu      sync.Mutex              // of standard output
}

func (s *server) say(lines ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, line := range lines {
		fmt.Println(line)
	}
}

func (s *server) records(member string, records []Record) {
	lines := make([]string, len(records))
	for i, r := range records {
		lines[i] = fmt.Sprintf("record %s %s %s %s", member, r.Key, r.Value, r.From)
	}
	s.say(lines...)
}

func (s *server) obey(words []string) error {
	c := s.client
	args := words[1:]
	switch words[0] {
	case "create":
		if c.Create == nil {
			return ErrMissing
		}
		return c.Create(args[0], number(args[1]), number(args[2]))
	case "describe":
		return s.describe(args[0])
	case "delete":
		if c.Delete == nil {
			return ErrMissing
		}
		return c.Delete(args[0])
	case "produce":
		records := make([]Record, number(args[3]))
		for i := range records {
			s.in.Scan()
			key, value, _ := strings.Cut(s.in.Text(), " ")
			records[i] = Record{key, value, args[2]}
		}
		return c.Produce(args[0], args[1], records)
	case "read":
		records, err := c.Read(args[0], time.UnixMilli(int64(number(args[1]))), number(args[2]))
		s.records("-", records)
		return err
	case "copy":
		if c.Copy == nil {
			return ErrMissing
		}
		records, err := c.Copy(args[0], args[1], args[2], number(args[3]))
		s.records("-", records)
		return err
	case "join":
		leave, err := c.Join(args[1], args[2], func(records []Record) { s.records(args[0], records) })
		s.members[args[0]] = leave
		return err
	case "leave":
		return s.members[args[0]]()
	}
	return fmt.Errorf("unknown command %s", words[0])
}

func (s *server) describe(topic string) error {
	if s.client.Describe == nil {
		return ErrMissing
	}
	partitions, err := s.client.Describe(topic)
	for id, replicas := range partitions {
		s.say(fmt.Sprintf("partition %d %s", id, strings.Trim(strings.Join(strings.Fields(fmt.Sprint(replicas)), ","), "[]")))
	}
	return err
}

func number(text string) int {
	n, err := strconv.Atoi(text)
	if err != nil {
		panic(err) // the driver is wrong
	}
	return n
}

// Version is the version of a module that this program was built with.
func Version(module string) string {
	info, _ := debug.ReadBuildInfo()
	for _, m := range info.Deps {
		if m.Path == module {
			return strings.TrimPrefix(m.Version, "v")
		}
	}
	return "unknown"
}
