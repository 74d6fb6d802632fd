// Command etcd measures Quorate beside etcd and Consul with one load generator.
//
// It is written in Go so that etcd is called through its own client. The programs take turns, and the
// tables show the median of the runs. Two light callers work beside the measured ones.
package main

import (
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	servers  = 3
	keys     = 10_000
	callers  = 64
	watchers = 1_000
	window   = 2 * time.Second
	// Positions in cluster.hosts.
	leader, follower, company = 0, 1, 2
)

var value = strings.Repeat("x", 100)

// A row of the table.
type row struct {
	name    string
	measure func(*cluster) float64
}

// The rows for a cluster without security, whose callers use the servers directly.
var openRows = []row{
	{"writes/s, 1 caller", func(c *cluster) float64 { return c.rate(leader, 1, window, write) }},
	{"writes/s, 64 callers", func(c *cluster) float64 { return c.rate(leader, callers, window, write) }},
	{"consistent reads/s at the leader", func(c *cluster) float64 { return c.rate(leader, callers, window, read) }},
	{"consistent reads/s at a follower", func(c *cluster) float64 { return c.rate(follower, callers, window, read) }},
	{"a write to 1,000 watchers, ms", (*cluster).wakeWatchers},
}

// The rows for the path that programs take: a token, a client agent, mutual TLS and default deny.
var securedRows = []row{
	{"secured writes/s, 64 callers", func(c *cluster) float64 { return c.meanRate(callers, write) }},
	{"secured reads/s, 64 callers", func(c *cluster) float64 { return c.meanRate(callers, readDefault) }},
	{"secured writes/s, 1 caller", func(c *cluster) float64 { return c.meanRate(1, write) }},
	{"secured reads/s, 1 caller", func(c *cluster) float64 { return c.meanRate(1, readDefault) }},
}

var (
	quorate = flag.String("quorate", "quorate", "the program, or several builds of it, separated by commas")
	etcd    = flag.String("etcd", "etcd", "the program; empty to leave it out")
	consul  = flag.String("consul", "", "the program; optional")
	runs    = flag.Int("runs", 3, "how often each program is measured")
	only    = flag.String("only", "", "a word in the names of the rows to measure")

	timesFeatures = flag.Bool("features", false, "time every feature instead of the rates; needs -consul")
	seed          = flag.Uint64("seed", 1, "the seed of the inputs for -features")

	idleTime = flag.Duration("idle", 0, "measure idle agents for this long, side by side, instead of the rates")
)

func main() {
	flag.Parse()
	var agents []agent
	for path := range strings.SplitSeq(*quorate, ",") {
		agents = append(agents, agent{path: absolute(path), servers: servers, secure: secureQuorate})
	}
	if *consul != "" {
		agents = append(agents, agent{path: absolute(*consul), servers: servers, secure: secureConsul})
	}
	if *timesFeatures {
		compareFeatures(agents)
		return
	}
	if *idleTime > 0 {
		compareIdle(agents)
		return
	}
	compare(agents, startSecured, securedRows)

	var programs []program
	for _, agent := range agents {
		programs = append(programs, agent)
	}
	if *etcd != "" {
		programs = append(programs, etcdServer{absolute(*etcd)})
	}
	compare(programs, startOpen, openRows)
	fmt.Printf("The disk alone, for three servers: %.0f fsyncs/s\n", syncRate())
}

// absolute finds a program, because each cluster runs in a folder of its own.
func absolute(program string) string { return must(filepath.Abs(must(exec.LookPath(program)))) }

// compare measures the rows for each program, and prints a table.
func compare[P program](programs []P, start func(P) *cluster, rows []row) {
	rows = slices.DeleteFunc(rows, func(row row) bool { return !strings.Contains(row.name, *only) })
	if len(rows) == 0 {
		return
	}
	type cell struct{ row, program int }
	samples := map[cell][]sample{}
	for run := range *runs {
		for p, program := range programs {
			log.Printf("run %d of %d: %v", run+1, *runs, program)
			c := start(program)
			stopCompany := c.startCompany()
			for r, row := range rows {
				samples[cell{r, p}] = append(samples[cell{r, p}], c.sample(row.measure))
			}
			stopCompany()
			c.stop()
		}
	}
	fmt.Println("| work | program | median | range | CPU of a call, µs | its thread switches | CPU of the load generator, µs |")
	fmt.Println("|---|---|---|---|---|---|---|")
	for r, row := range rows {
		for p, program := range programs {
			printSamples(row.name, program, samples[cell{r, p}])
		}
	}
	fmt.Println()
}

func printSamples(work string, program program, samples []sample) {
	var figures, agentCPU, switches, generatorCPU []float64
	for _, sample := range samples {
		figures = append(figures, sample.figure)
		agentCPU = append(agentCPU, sample.agentCPU)
		switches = append(switches, sample.switches)
		generatorCPU = append(generatorCPU, sample.generatorCPU)
	}
	fmt.Printf("| %s | %v | %.1f | %.1f-%.1f | %.0f | %.2f | %.0f |\n", work, program, median(figures),
		slices.Min(figures), slices.Max(figures), median(agentCPU), median(switches), median(generatorCPU))
}

func key(n int) string { return fmt.Sprintf("load/%08d", n) }

func write(c client) error { return c.put(key(rand.N(keys)), fmt.Sprintf("%0100d", rand.Int())) }

func read(c client) error { return c.get(key(rand.N(keys))) }

func readDefault(c client) error { return c.getDefault(key(rand.N(keys))) }

// startCompany starts a writer and a reader with 100 requests a second each, at a host of their own.
func (c *cluster) startCompany() (stop func()) {
	var isOver atomic.Bool
	var group sync.WaitGroup
	// The watchers must not see these writes.
	writeOwnKey := func(light client) error { return light.put("load/company", value) }
	for _, call := range []func(client) error{writeOwnKey, read} {
		light := must(c.program.connect(c.hosts[company]))
		group.Go(func() {
			defer light.close()
			for tick := time.Tick(10 * time.Millisecond); !isOver.Load(); <-tick {
				check(call(light))
			}
		})
	}
	return func() {
		isOver.Store(true)
		group.Wait()
	}
}

// rate returns the calls per second, on the number of connections that suits the program best.
func (c *cluster) rate(host, callers int, window time.Duration, call func(client) error) (best float64) {
	for _, connections := range c.program.connections(callers) {
		clients := make([]client, connections)
		for i := range clients {
			clients[i] = must(c.program.connect(c.hosts[host]))
			check(call(clients[i]))
		}
		var calls atomic.Int64
		var group sync.WaitGroup
		began := time.Now()
		for i := range callers {
			group.Go(func() {
				for time.Since(began) < window {
					check(call(clients[i%connections]))
					calls.Add(1)
				}
			})
		}
		group.Wait()
		c.calls.Add(calls.Load())
		best = max(best, float64(calls.Load())/time.Since(began).Seconds())
		for _, it := range clients {
			it.close()
		}
	}
	return best
}

// wakeWatchers returns the median time from sending a write until the last watcher has seen it. Each
// watcher has a connection of its own, like a separate program, and each server has a third of them.
func (c *cluster) wakeWatchers() float64 {
	writer := must(c.program.connect(c.hosts[leader]))
	defer writer.close()
	seen := make(chan struct{}, watchers)
	for i := range watchers {
		watcher := must(c.program.connect(c.hosts[i%len(c.hosts)]))
		defer watcher.close()
		check(watcher.watch(key(0), seen))
	}
	var times []float64
	for n := range 31 {
		// Blocking queries have to be sent again.
		time.Sleep(150 * time.Millisecond)
		began := time.Now()
		check(writer.put(key(0), fmt.Sprint(n)))
		for range watchers {
			<-seen
		}
		c.calls.Add(watchers)
		times = append(times, time.Since(began).Seconds()*1e3)
	}
	return median(times)
}

// syncRate returns how often per second this disk can sync a small write for each of three servers.
// No program can serve a single caller faster.
func syncRate() float64 {
	var syncs atomic.Int64
	var group sync.WaitGroup
	for range servers {
		file := must(os.CreateTemp("", "sync"))
		defer os.Remove(file.Name())
		group.Go(func() {
			for began := time.Now(); time.Since(began) < 2*window; syncs.Add(1) {
				must(file.WriteAt([]byte(value), 0))
				check(syscall.Fdatasync(int(file.Fd())))
			}
		})
	}
	group.Wait()
	return float64(syncs.Load()) / servers / (2 * window).Seconds()
}

func median(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)/2] }

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
