package main

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"
	"unsafe"
)

// A lab is one secured server and one client of it, on which features are timed.
type lab struct {
	*cluster
	agent          agent
	server, client string
	http           *httpClient
	random         *rand.Rand
	// The CPU time of the commands that have ended.
	commandCPU time.Duration
	// The figures so far, by the name of their row.
	figures map[string]figure
}

// A figure is a cost at a size. Less is better.
type figure struct {
	size int
	cost float64
}

type object = map[string]any

func startLab(program agent) *lab {
	program.servers = 1
	c, program := launchSecured(program, 1, func(token string) string {
		const settings = `
			acl { tokens { default = %[1]q, config_file_service_registration = %[1]q } }
			performance { raft_multiplier = 1 }`
		return fmt.Sprintf(settings, token)
	})
	l := &lab{cluster: c, agent: program, server: c.hosts[0], client: c.hosts[1], figures: map[string]figure{}}
	l.random = rand.New(rand.NewPCG(*seed, 0))
	awaitCall(program, l.client, "PUT", "kv/ready", "")
	l.http = must(program.dial(l.client))
	return l
}

// text returns random letters.
func (l *lab) text(length int) string {
	letters := make([]byte, length)
	for i := range letters {
		letters[i] = byte('a' + l.random.IntN(26))
	}
	return string(letters)
}

// call sends a request to the client, and returns the response. A body that is no string is sent as JSON.
func (l *lab) call(method, path string, body any) string {
	text, _, err := l.http.call(method, path, encode(body))
	check(err)
	return text
}

func (l *lab) get(path string) string { return l.call("GET", path, "") }

// id returns a field of a response.
func id(response, field string) string {
	var fields object
	check(json.Unmarshal([]byte(response), &fields))
	return fields[field].(string)
}

func encode(body any) string {
	if text, ok := body.(string); ok {
		return text
	}
	return string(must(json.Marshal(body)))
}

// putAll sends count requests to the server over several connections, to prepare a row.
func (l *lab) putAll(count int, request func(n int) (path string, body any)) {
	type put struct{ path, body string }
	puts := make(chan put)
	var group sync.WaitGroup
	for range 16 {
		group.Go(func() {
			connection := must(l.agent.dial(l.server))
			defer connection.close()
			for next := range puts {
				_, _, err := connection.call("PUT", next.path, next.body)
				check(err)
			}
		})
	}
	for n := range count {
		path, body := request(n)
		puts <- put{path, encode(body)}
	}
	close(puts)
	group.Wait()
}

// command prepares a command of the program that talks to the client.
func (l *lab) command(arguments ...string) *exec.Cmd {
	command := exec.Command(l.agent.path, arguments...)
	command.Dir = l.dir
	command.Env = append(os.Environ(), "CONSUL_HTTP_ADDR="+l.client+":8500", "CONSUL_HTTP_TOKEN="+l.agent.token)
	command.Stderr = &bytes.Buffer{}
	return command
}

// run runs a command, counts its CPU time, and returns its output.
func (l *lab) run(arguments ...string) string {
	command := l.command(arguments...)
	output, err := command.Output()
	if err != nil {
		panic(fmt.Sprint(arguments, ": ", err, ": ", command.Stderr))
	}
	l.commandCPU += command.ProcessState.UserTime() + command.ProcessState.SystemTime()
	return string(output)
}

func (l *lab) writeFile(name string, content any) {
	check(os.WriteFile(filepath.Join(l.dir, name), []byte(encode(content)), 0o600))
}

// resolve asks the client's DNS server, and requires an answer with records.
func (l *lab) resolve(network, name string, kind uint16) {
	query := []byte{0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0}
	for label := range strings.SplitSeq(name, ".") {
		query = append(append(query, byte(len(label))), label...)
	}
	query = append(binary.BigEndian.AppendUint16(append(query, 0), kind), 0, 1)
	connection := must(net.Dial(network, l.client+":8600"))
	defer connection.Close()
	check(connection.SetDeadline(time.Now().Add(10 * time.Second)))
	answer := make([]byte, 512)
	if network == "tcp" {
		must(connection.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(query))), query...)))
		must(io.ReadFull(connection, answer[:2]))
		answer = make([]byte, binary.BigEndian.Uint16(answer))
		must(io.ReadFull(connection, answer))
	} else {
		must(connection.Write(query))
		must(connection.Read(answer))
	}
	require(binary.BigEndian.Uint16(answer[6:]) > 0, name+" has no records")
}

// cpu returns the CPU time of both agents and all commands so far.
func (l *lab) cpu() time.Duration {
	sum := l.commandCPU
	for _, process := range l.processes {
		sum += processCPU(process.Process.Pid)
	}
	return sum
}

// processCPU reads a process's CPU clock, which unlike /proc is exact and includes threads that have ended.
func processCPU(pid int) time.Duration {
	var now syscall.Timespec
	clock := ^pid<<3 | 2
	_, _, errno := syscall.Syscall(syscall.SYS_CLOCK_GETTIME, uintptr(clock), uintptr(unsafe.Pointer(&now)), 0)
	require(errno == 0, "an agent has ended")
	return time.Duration(now.Nano())
}

// settle waits until the agents are nearly idle.
func (l *lab) settle() {
	for before := time.Duration(0); l.cpu()-before > 5*time.Millisecond; time.Sleep(100 * time.Millisecond) {
		before = l.cpu()
	}
}

// time records the milliseconds of CPU time that work takes, with all that follows from it, as the
// mean of several rounds.
func (l *lab) time(row string, size, rounds int, work func(round int)) {
	l.settle()
	before := l.cpu()
	for round := range rounds {
		work(round)
	}
	l.settle()
	l.figures[row] = figure{size, (l.cpu() - before).Seconds() * 1e3 / float64(rounds)}
}

// timeRestart stops the server, and records what it takes until it serves a key again.
func (l *lab) timeRestart(row string, size int, key string) {
	l.settle()
	old := l.processes[0]
	check(old.Process.Kill())
	must(old.Process.Wait())
	l.launch(exec.Command(old.Path, old.Args[1:]...))
	l.processes = []*exec.Cmd{l.processes[2], l.processes[1]}
	awaitCall(l.agent, l.server, "GET", "kv/"+key, "")
	pid := l.processes[0].Process.Pid
	l.figures[row] = figure{size, processCPU(pid).Seconds() * 1e3}
	l.figures[row+": peak memory, MiB"] = figure{size, statusMiB(pid, "VmHWM:")}
	awaitCall(l.agent, l.client, "GET", "kv/"+key, "")
}

// statusMiB reads one of the sizes in the status of a process.
func statusMiB(pid int, field string) (kib float64) {
	_, rest, _ := strings.Cut(string(must(os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)))), field)
	must(fmt.Sscan(rest, &kib))
	return kib / 1024
}

// await waits until a condition holds.
func await(what string, holds func() bool) {
	for deadline := time.Now().Add(2 * time.Minute); !holds(); time.Sleep(500 * time.Millisecond) {
		require(time.Now().Before(deadline), what+" has not happened")
	}
}

func require(holds bool, otherwise string) {
	if !holds {
		panic(otherwise)
	}
}
