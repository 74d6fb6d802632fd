package main

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"strings"
)

// An agent is Quorate or Consul.
type agent struct{ path string }

func (a agent) command(hosts []string, n int, dir string) *exec.Cmd {
	return exec.Command(a.path, "agent", "-server", "-bootstrap-expect=3", fmt.Sprint("-node=s", n),
		"-data-dir="+dir, "-bind="+hosts[n], "-client="+hosts[n], "-retry-join="+hosts[0], "-retry-interval=1s",
		"-log-level=error", "-hcl=disable_update_check = true", "-hcl=limits { http_max_conns_per_client = 2000 }")
}

// HTTP/1.1 has one request at a time on a connection.
func (agent) connections(callers int) []int { return []int{callers} }

func (agent) connect(host string) (client, error) {
	conn, err := net.Dial("tcp", host+":8500")
	return &httpClient{host, conn, bufio.NewReader(conn)}, err
}

type httpClient struct {
	host   string
	conn   net.Conn
	reader *bufio.Reader
}

// call returns the body and the index of a successful response.
func (c *httpClient) call(method, path, body string) (text, index string, err error) {
	const request = "%s /v1/%s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n\r\n%s"
	if _, err = fmt.Fprintf(c.conn, request, method, path, c.host, len(body), body); err != nil {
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

// The query is stale, because etcd too serves a watch from the server's own copy.
func (c *httpClient) watch(key string, changed chan<- struct{}) error {
	_, index, err := c.call("GET", "kv/"+key+"?stale", "")
	go func() {
		for {
			_, next, err := c.call("GET", "kv/"+key+"?stale&index="+index, "")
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
