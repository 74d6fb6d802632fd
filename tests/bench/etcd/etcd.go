package main

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

type etcdServer struct{ path string }

func (e etcdServer) String() string { return e.path }

func (e etcdServer) command(hosts []string, n int, dir string) *exec.Cmd {
	var peers []string
	for i, host := range hosts {
		peers = append(peers, fmt.Sprintf("s%d=http://%s:2380", i, host))
	}
	peer, api := "http://"+hosts[n]+":2380", "http://"+hosts[n]+":2379"
	return exec.Command(e.path, fmt.Sprint("--name=s", n), "--data-dir="+dir, "--log-level=error",
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer,
		"--listen-client-urls="+api, "--advertise-client-urls="+api, "--initial-cluster="+strings.Join(peers, ","))
}

func (etcdServer) connections(callers int) []int {
	return slices.Compact([]int{1, min(2, callers), min(4, callers), callers})
}

func (etcdServer) connect(host string) (client, error) {
	it, err := clientv3.New(clientv3.Config{Endpoints: []string{host + ":2379"}, Logger: zap.NewNop()})
	return etcdClient{it}, err
}

type etcdClient struct{ *clientv3.Client }

func (c etcdClient) isLeader() bool {
	ctx, cancel := context.WithTimeout(c.Ctx(), time.Second)
	defer cancel()
	status, err := c.Status(ctx, c.Endpoints()[0])
	return err == nil && status.Leader == status.Header.MemberId
}

func (c etcdClient) put(key, value string) error {
	_, err := c.Put(c.Ctx(), key, value)
	return err
}

func (c etcdClient) get(key string) error {
	_, err := c.Get(c.Ctx(), key)
	return err
}

func (c etcdClient) getDefault(key string) error { return c.get(key) }

func (c etcdClient) watch(key string, changed chan<- struct{}) error {
	responses := c.Watch(c.Ctx(), key, clientv3.WithCreatedNotify())
	created := <-responses
	go func() {
		for response := range responses {
			for range response.Events {
				changed <- struct{}{}
			}
		}
	}()
	return created.Err()
}

func (c etcdClient) close() { c.Close() }
