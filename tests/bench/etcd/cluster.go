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
	// command starts the server at hosts[n].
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
	// watch reports each later change of the key, until the client is closed.
	watch(key string, changed chan<- struct{}) error
	close()
}

// A cluster is three running servers.
type cluster struct {
	program program
	// The leader is first.
	hosts   []string
	servers []*exec.Cmd
	dir     string
}

// start forms a cluster on loopback addresses of its own, and fills it with keys.
func start(program program) *cluster {
	c := &cluster{program: program, dir: must(os.MkdirTemp("", "bench"))}
	for n := range 3 {
		c.hosts = append(c.hosts, fmt.Sprintf("127.99.%d.%d", os.Getpid()%256, n+1))
	}
	for n, host := range c.hosts {
		server := program.command(c.hosts, n, filepath.Join(c.dir, host))
		server.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		check(server.Start())
		c.servers = append(c.servers, server)
	}
	deadline := time.Now().Add(time.Minute)
	for !c.leads(c.hosts[leader]) {
		if time.Now().After(deadline) {
			panic(fmt.Sprint(program, " has no leader"))
		}
		c.hosts = slices.Concat(c.hosts[1:], c.hosts[:1])
		time.Sleep(100 * time.Millisecond)
	}
	var next atomic.Int64
	for next.Load() < keys {
		c.rate(leader, callers, func(it client) error { return it.put(key(int(next.Add(1))%keys), value) })
	}
	return c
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
	for _, server := range c.servers {
		check(server.Process.Kill())
		must(server.Process.Wait())
	}
	check(os.RemoveAll(c.dir))
}
