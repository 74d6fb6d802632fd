package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// A client chooses its server at random, and a request through a follower costs more than one to
// the leader. So each rate is the mean over several clients.
const clientAgents = 6

// security has the settings that turn on mutual TLS, gossip encryption and default deny.
type security struct {
	server, client  string
	managementToken string
}

// secureQuorate follows the manual: the servers have a secret file, and the clients enrol.
func secureQuorate(run func(...string) string) security {
	run("secure-join", "init", "cluster.secret")
	rule := run("secure-join", "lasting-token", "-group=load", "-network=127.0.0.0/8", "cluster.secret")
	return security{
		server:          rule + "\n" + `secure_join { secret_file = "cluster.secret" }`,
		client:          `secure_join { token_file = "load.token" }`,
		managementToken: run("secure-join", "show", "management-token", "cluster.secret"),
	}
}

func secureConsul(run func(...string) string) security {
	const token = "6b1f0e52-7d0c-4a55-9b0e-3f6c2d8a41e7"
	const settings = `
		encrypt = %[1]q
		acl {
			enabled = true
			default_policy = "deny"
			tokens { initial_management = %[2]q, agent = %[2]q }
		}
		tls {
			internal_rpc {
				ca_file = "consul-agent-ca.pem"
				cert_file = "dc1-%[3]s-consul-0.pem"
				key_file = "dc1-%[3]s-consul-0-key.pem"
				verify_incoming = true
				verify_outgoing = true
				verify_server_hostname = true
			}
		}`
	run("tls", "ca", "create")
	run("tls", "cert", "create", "-server")
	run("tls", "cert", "create", "-client")
	gossipKey := run("keygen")
	return security{
		server:          fmt.Sprintf(settings, gossipKey, token, "server"),
		client:          fmt.Sprintf(settings, gossipKey, token, "client"),
		managementToken: token,
	}
}

// startSecured forms a secured cluster whose hosts are its client agents. Callers use a token that
// may write only the benchmark's keys.
func startSecured(program agent) *cluster {
	c, program := launchSecured(program, clientAgents, func(string) string { return "" })
	program.token = createToken(program, c.hosts[0])
	c.program = program
	c.hosts = c.hosts[program.servers:]
	for _, host := range c.hosts {
		awaitCall(program, host, "PUT", "kv/"+key(0), value)
	}
	c.fill()
	return c
}

// launchSecured starts the servers and then the clients, and returns the program with the management
// token. Each agent also reads the settings that more makes of that token, and the folder HOST.d.
func launchSecured(program agent, clients int, more func(token string) string) (*cluster, agent) {
	c := newCluster(program)
	run := func(arguments ...string) string {
		command := exec.Command(program.path, arguments...)
		command.Dir = c.dir
		return strings.TrimSpace(string(must(command.Output())))
	}
	settings := program.secure(run)
	check(os.WriteFile(filepath.Join(c.dir, "server.hcl"), []byte(settings.server), 0o600))
	check(os.WriteFile(filepath.Join(c.dir, "client.hcl"), []byte(settings.client), 0o600))
	check(os.WriteFile(filepath.Join(c.dir, "more.hcl"), []byte(more(settings.managementToken)), 0o600))
	c.hosts = addresses(program.servers + clients)
	for n, host := range c.hosts {
		command := program.command(c.hosts, n, filepath.Join(c.dir, host))
		file := "client.hcl"
		if n < program.servers {
			file = "server.hcl"
		}
		check(os.Mkdir(filepath.Join(c.dir, host+".d"), 0o700))
		command.Args = append(command.Args, "-config-file="+file, "-config-file=more.hcl", "-config-dir="+host+".d")
		c.launch(command)
	}
	program.token = settings.managementToken
	return c, program
}

func createToken(manager agent, host string) string {
	const policy = `{"Name": "load", "Rules": "key_prefix \"load/\" { policy = \"write\" }"}`
	awaitCall(manager, host, "PUT", "acl/policy", policy)
	created := awaitCall(manager, host, "PUT", "acl/token", `{"Policies": [{"Name": "load"}]}`)
	var token struct{ SecretID string }
	check(json.Unmarshal([]byte(created), &token))
	return token.SecretID
}

// awaitCall repeats a request until the starting agent has carried it out, and returns the body.
func awaitCall(program agent, host, method, path, body string) string {
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		var text string
		connection, err := program.dial(host)
		if err == nil {
			text, _, err = connection.call(method, path, body)
			connection.close()
		}
		if err == nil {
			return text
		}
		if time.Now().After(deadline) {
			panic(err)
		}
	}
}

// meanRate returns the calls per second through one client agent.
func (c *cluster) meanRate(callers int, call func(client) error) (mean float64) {
	for host := range c.hosts {
		mean += c.rate(host, callers, window/4, call) / clientAgents
	}
	return mean
}
