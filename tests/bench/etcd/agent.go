package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"strings"
)

// An agent is Quorate or Consul.
type agent struct {
	path string
	// secure creates the credentials of a cluster. Its argument runs the program in the cluster's folder.
	secure func(run func(arguments ...string) string) security
	// How many of the cluster's hosts are servers.
	servers int
	// The token of each request, if the cluster is secured.
	token string
}

func (a agent) String() string { return a.path }

func (a agent) command(hosts []string, n int, dir string) *exec.Cmd {
	command := exec.Command(a.path, "agent", fmt.Sprint("-node=n", n),
		"-data-dir="+dir, "-bind="+hosts[n], "-client="+hosts[n], "-retry-join="+hosts[0], "-retry-interval=1s",
		"-log-level=error", "-hcl=disable_update_check = true", "-hcl=limits { http_max_conns_per_client = 2000 }")
	if n < a.servers {
		command.Args = append(command.Args, "-server", fmt.Sprint("-bootstrap-expect=", a.servers))
	}
	return command
}

// HTTP/1.1 has one request at a time on a connection.
func (agent) connections(callers int) []int { return []int{callers} }

func (a agent) connect(host string) (client, error) { return a.dial(host) }

func (a agent) dial(host string) (*httpClient, error) {
	headers := "Host: " + host
	if a.token != "" {
		headers += "\r\nX-Consul-Token: " + a.token
	}
	conn, err := net.Dial("tcp", host+":8500")
	return &httpClient{host, headers, conn, bufio.NewReader(conn)}, err
}

type httpClient struct {
	host    string
	headers string
	conn    net.Conn
	reader  *bufio.Reader
}

// call returns the body and the index of a successful response.
func (c *httpClient) call(method, path, body string) (text, index string, err error) {
	const request = "%s /v1/%s HTTP/1.1\r\n%s\r\nContent-Length: %d\r\n\r\n%s"
	if _, err = fmt.Fprintf(c.conn, request, method, path, c.headers, len(body), body); err != nil {
		return "", "", err
	}
	response, err := http.ReadResponse(c.reader, nil)
	if err != nil {
		return "", "", err
	}
	bytes, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %s: %s", method, path, response.Status, bytes)
	}
	return string(bytes), response.Header.Get("X-Consul-Index"), err
}

func (c *httpClient) isLeader() bool {
	address, _, err := c.call("GET", "status/leader", "")
	return err == nil && strings.Contains(address, c.host+":")
}

func (c *httpClient) put(key, value string) error {
	_, _, err := c.call("PUT", "kv/"+key, value)
	return err
}

func (c *httpClient) get(key string) error {
	_, _, err := c.call("GET", "kv/"+key+"?consistent", "")
	return err
}

func (c *httpClient) getDefault(key string) error {
	_, _, err := c.call("GET", "kv/"+key, "")
	return err
}

// watch uses Go's standard client, as programs do. That costs more CPU time than call does.
// The query is stale, because etcd too serves a watch from the server's own copy.
func (c *httpClient) watch(key string, changed chan<- struct{}) error {
	standard := &http.Client{Transport: &http.Transport{
		// The watcher keeps its one connection, so that close ends it.
		DialContext: func(context.Context, string, string) (net.Conn, error) { return c.conn, nil },
	}}
	indexAfter := func(index string) (string, error) {
		response, err := standard.Get(fmt.Sprintf("http://%s/v1/kv/%s?stale&index=%s", c.host, key, index))
		if err != nil {
			return "", err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return "", fmt.Errorf("watch %s: %s", key, response.Status)
		}
		_, err = io.Copy(io.Discard, response.Body)
		return response.Header.Get("X-Consul-Index"), err
	}
	index, err := indexAfter("0")
	go func() {
		for {
			next, err := indexAfter(index)
			if err != nil {
				return
			}
			if next != index {
				changed <- struct{}{}
			}
			index = next
		}
	}()
	return err
}

func (c *httpClient) close() { c.conn.Close() }
