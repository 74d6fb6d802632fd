package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"time"
)

// A program is a server that stores keys.
type program interface {
	fmt.Stringer
	// command starts the process at hosts[n].
	command(hosts []string, n int, dir string) *exec.Cmd
	connect(host string) (client, error)
	// connections lists the numbers of connections that this many callers can share.
	connections(callers int) []int
}

// A client is one connection to a server.
type client interface {
	isLeader() bool
	put(key, value string) error
	// get is a linearizable read.
	get(key string) error
	// getDefault reads with the consistency that a caller gets if it asks for none.
	getDefault(key string) error
	// watch reports each later change of the key, until the client is closed.
	watch(key string, changed chan<- struct{}) error
	close()
}

// A cluster is three running servers, and perhaps client agents.
type cluster struct {
	program program
	// The hosts that callers use: the servers with the leader first, or the client agents.
	hosts     []string
	processes []*exec.Cmd
	dir       string
	// The measured calls so far.
	calls atomic.Int64
}

func newCluster(program program) *cluster {
	return &cluster{program: program, dir: must(os.MkdirTemp("", "bench"))}
}

var usedAddresses int

// addresses returns loopback addresses that no other running cluster uses.
func addresses(count int) (hosts []string) {
	for range count {
		hosts = append(hosts, fmt.Sprintf("127.99.%d.%d", os.Getpid()%256, usedAddresses%250+1))
		usedAddresses++
	}
	return hosts
}

func (c *cluster) launch(command *exec.Cmd) {
	command.Dir = c.dir
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check(command.Start())
	c.processes = append(c.processes, command)
}

// startOpen forms a cluster of three servers without any security.
func startOpen(program program) *cluster {
	c := newCluster(program)
	c.hosts = addresses(servers)
	for n, host := range c.hosts {
		c.launch(program.command(c.hosts, n, filepath.Join(c.dir, host)))
	}
	deadline := time.Now().Add(time.Minute)
	for !c.leads(c.hosts[leader]) {
		if time.Now().After(deadline) {
			panic(fmt.Sprint(program, " has no leader"))
		}
		c.hosts = slices.Concat(c.hosts[1:], c.hosts[:1])
		time.Sleep(100 * time.Millisecond)
	}
	c.fill()
	return c
}

// fill writes every key.
func (c *cluster) fill() {
	var next atomic.Int64
	writeNext := func(writer client) error { return writer.put(key(int(next.Add(1))%keys), value) }
	for next.Load() < keys {
		c.rate(0, callers, window/4, writeNext)
	}
}

func (c *cluster) leads(host string) bool {
	it, err := c.program.connect(host)
	if err != nil {
		return false
	}
	defer it.close()
	return it.isLeader()
}

func (c *cluster) stop() {
	for _, process := range c.processes {
		check(process.Process.Kill())
		must(process.Process.Wait())
	}
	check(os.RemoveAll(c.dir))
}
