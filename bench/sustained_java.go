package main

import (
	"bufio"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

//go:embed testdata/Clients.java
var javaClientsSource []byte

// A clientJVM runs Java's clients for all systems of a load, from before the warm-up until after the last turn. So no
// turn includes its start, and all have the same compiled code. It is safe for concurrent use.
type clientJVM struct {
	cmd      *exec.Cmd
	commands io.WriteCloser
	answers  chan *bufio.Scanner // whoever has taken it may send a command
}

// startClientJVM returns the JVM of a load, or nil if it needs none. Its files are in a new directory below base.
func (o options) startClientJVM(base string, l *sustainedLoad) (*clientJVM, error) {
	if l.library != javaLibrary {
		return nil, nil
	}
	dir, err := tempDir(base, "java")
	if err != nil {
		return nil, err
	}
	source, values := filepath.Join(dir, "Clients.java"), filepath.Join(dir, "values")
	err = errors.Join(os.WriteFile(source, javaClientsSource, 0o600), os.WriteFile(values, jsonLines(), 0o600))
	if err != nil {
		return nil, err
	}

	j := &clientJVM{cmd: exec.Command(o.kafka, "run", source, values), answers: make(chan *bufio.Scanner, 1)}
	j.cmd.Stderr = os.Stderr
	j.commands, err = j.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := j.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	j.answers <- bufio.NewScanner(out)
	if err := j.cmd.Start(); err != nil {
		return nil, err
	}
	return j, nil
}

// end ends the JVM, if there is one.
func (j *clientJVM) end() {
	if j != nil {
		j.commands.Close()
		_ = j.cmd.Wait() // a failure has failed a turn
	}
}

// ask sends a command of Clients.java, and returns its answer.
func (j *clientJVM) ask(command, topic string) (int64, error) {
	answers := <-j.answers
	defer func() { j.answers <- answers }()
	if _, err := fmt.Fprintln(j.commands, command, topic); err != nil {
		return 0, fmt.Errorf("the Java clients have ended: %w", err)
	}

	for answers.Scan() {
		if answer, ok := strings.CutPrefix(answers.Text(), "= "); ok {
			return strconv.ParseInt(answer, 10, 64)
		}
		fmt.Println(answers.Text()) // their log
	}
	return 0, errors.New("the Java clients have ended")
}

func (j *clientJVM) open(addr, topic string) (realClients, error) {
	c := javaClients{jvm: j, topic: addr + "/" + topic}
	_, err := j.ask("open", c.topic)
	return c, err
}

// javaClients are the realClients of one topic in a clientJVM.
type javaClients struct {
	jvm   *clientJVM
	topic string // ADDRESS/NAME
}

func (c javaClients) produce(ctx context.Context, mayProduce func() bool) (int64, error) {
	for ; ctx.Err() == nil; time.Sleep(pausePoll) {
		command := "pause"
		if mayProduce() {
			command = "resume"
		}
		if _, err := c.jvm.ask(command, c.topic); err != nil {
			return 0, err
		}
	}
	return c.jvm.ask("flush", c.topic)
}

func (c javaClients) consumed() (int64, error) { return c.jvm.ask("consumed", c.topic) }

// close does nothing: the clients end with their JVM.
func (javaClients) close() {}
